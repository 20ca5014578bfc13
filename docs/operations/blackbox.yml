# Modules of the blackbox exporter, which probes nodes from outside.
# They do not follow redirects, because a node sends none.
#
# The exporter tries only one address of a host name, by default the IPv6 one, which a node on 0.0.0.0 refuses. So the
# modules prefer IPv4. Write `ip6` if a name has both addresses, and the node is reachable only over IPv6.

modules:
  # Is the node ready for traffic? The body is checked too, so that a page of a proxy with code 200 does not pass.
  health_ready:
    prober: http
    timeout: 2s
    http:
      method: GET
      valid_status_codes: [200]
      follow_redirects: false
      preferred_ip_protocol: ip4
      fail_if_body_not_matches_regexp:
        - '"ready":true'

  # Is the node alive? If not, restart it. This passes while a node shuts down.
  health_live:
    prober: http
    timeout: 2s
    http:
      method: GET
      valid_status_codes: [200]
      follow_redirects: false
      preferred_ip_protocol: ip4
      fail_if_body_not_matches_regexp:
        - '"live":true'

  # Is everything healthy? This fails for a degraded node too, which answers with code 200, and in maintenance.
  health_healthy:
    prober: http
    timeout: 2s
    http:
      method: GET
      valid_status_codes: [200]
      follow_redirects: false
      preferred_ip_protocol: ip4
      # With `require_token` (the node's `--token-file`), /health requires a token (/ready and /live do not):
      # authorization: { credentials_file: /etc/prometheus/health.token }
      fail_if_body_not_matches_regexp:
        - '^\{"status":"healthy"'
