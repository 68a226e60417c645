# A change to the quickstart routes: the proxies respond to /v2 directly, and every response
# identifies the version of the routes that served it.
#
#   ecpctl apply --fleet edge -f deploy/examples/canary.yaml -m "try v2" --wait
#   curl -i http://127.0.0.1:10000/v2
#   ecpctl rollback --help
"@type": type.googleapis.com/envoy.config.route.v3.RouteConfiguration
name: edge
response_headers_to_add:
  - header: {key: x-release, value: canary}
virtual_hosts:
  - name: all
    domains: ["*"]
    routes:
      - name: v2
        match: {path_separated_prefix: /v2}
        direct_response:
          status: 200
          body: {inline_string: "hello from v2\n"}
      - name: web
        match: {prefix: /}
        stat_prefix: web # for "ecpctl sites"
        # Retry on another endpoint, so that requests survive an endpoint's removal.
        route: {cluster: web, timeout: 15s, retry_policy: {retry_on: connect-failure, num_retries: 3}}
