# Routes all requests to the "web" cluster.
"@type": type.googleapis.com/envoy.config.route.v3.RouteConfiguration
name: edge
virtual_hosts:
  - name: all
    domains: ["*"]
    routes:
      - name: web
        match: {prefix: /}
        stat_prefix: web # for "ecpctl sites"
        # Retry on another endpoint, so that requests survive an endpoint's removal.
        route: {cluster: web, timeout: 15s, retry_policy: {retry_on: connect-failure, num_retries: 3}}
