# HTTPS: route all requests to the "shop" cluster.
"@type": type.googleapis.com/envoy.config.route.v3.RouteConfiguration
name: https
ignore_port_in_host_matching: true # shop.example.com:10443 is the same site
virtual_hosts:
  - name: shop
    domains: [shop.example.com]
    routes:
      - match: {prefix: /}
        route:
          cluster: shop
          timeout: 60s # for the whole response; does not apply to WebSockets
          # Try another backend until the health check notices a dead one. No backend has received the
          # request in these cases, so the retry is also safe for a POST.
          retry_policy:
            retry_on: connect-failure,refused-stream,reset-before-request
            num_retries: 2
            retry_host_predicate:
              - name: envoy.retry_host_predicates.previous_hosts
                typed_config:
                  "@type": type.googleapis.com/envoy.extensions.retry.host.previous_hosts.v3.PreviousHostsPredicate
            host_selection_retry_max_attempts: 3
---
# HTTP: redirect all requests to HTTPS.
"@type": type.googleapis.com/envoy.config.route.v3.RouteConfiguration
name: http
ignore_port_in_host_matching: true
virtual_hosts:
  - name: shop
    domains: [shop.example.com]
    routes:
      - match: {prefix: /}
        redirect: {https_redirect: true, port_redirect: 10443} # on a server, omit port_redirect
