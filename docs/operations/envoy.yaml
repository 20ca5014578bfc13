# Envoy as a load balancer for two nodes. It checks /ready of each node every 2 s. 2 failures in a row take a node out
# of service, 2 successes bring it back. A node that shuts down gets no more traffic after 2 s × 2 = 4 s at most. Until
# then it still serves requests, because its drain delay is 5 s.

admin:
  address:
    socket_address: { address: 127.0.0.1, port_value: 9901 }

static_resources:
  listeners:
    - name: service
      address:
        socket_address: { address: 127.0.0.1, port_value: 8000 }
      filter_chains:
        - filters:
            - name: envoy.filters.network.http_connection_manager
              typed_config:
                "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
                stat_prefix: service
                route_config:
                  virtual_hosts:
                    - name: all
                      domains: ["*"]
                      routes:
                        - match: { prefix: "/" }
                          route:
                            cluster: nodes
                            timeout: 30s
                            retry_policy:
                              retry_on: connect-failure,refused-stream
                              num_retries: 1
                http_filters:
                  - name: envoy.filters.http.router
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router

  clusters:
    - name: nodes
      type: STATIC
      connect_timeout: 1s
      # If no node is ready, answer with 503. By default Envoy would send traffic to all nodes then.
      common_lb_config:
        healthy_panic_threshold: { value: 0 }
      health_checks:
        - timeout: 2s
          interval: 2s
          # By default Envoy checks a cluster without traffic only once a minute.
          no_traffic_interval: 2s
          no_traffic_healthy_interval: 2s
          unhealthy_threshold: 2
          healthy_threshold: 2
          http_health_check:
            path: /ready
            host: node
            expected_statuses:
              - { start: 200, end: 201 }
            # Without this, the first 503 takes a node out of service, regardless of `unhealthy_threshold`.
            retriable_statuses:
              - { start: 500, end: 600 }
      load_assignment:
        cluster_name: nodes
        endpoints:
          - lb_endpoints:
              - endpoint:
                  address:
                    socket_address: { address: 127.0.0.1, port_value: 8080 }
              - endpoint:
                  address:
                    socket_address: { address: 127.0.0.1, port_value: 8081 }
