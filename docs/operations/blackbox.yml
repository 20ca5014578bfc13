# Modules of the blackbox exporter, which probes nodes from outside.
# They do not follow redirects, because a node sends none.

modules:
  # Is the node ready for traffic? The body is checked too, so that a page of a proxy with code 200 does not pass.
  health_ready:
    prober: http
    timeout: 2s
    http:
      method: GET
      valid_status_codes: [200]
      follow_redirects: false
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
      # With `require_token` (the node's `--token-file`), /health requires a token (/ready and /live do not):
      # authorization: { credentials_file: /etc/prometheus/health.token }
      fail_if_body_not_matches_regexp:
        - '^\{"status":"healthy"'
