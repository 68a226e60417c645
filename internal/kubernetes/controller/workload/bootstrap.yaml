# What managed proxies add to the output of "ecpctl bootstrap". The kubelet expands $(VARIABLE).
node:
  metadata: {live_metrics_only: true}
  client_features: [ecp.complete-first-ack] # for /ready
admin:
  ignore_global_conn_limit: true # for the preStop hook and scrapes
stats_config:
  # Probes and scrapes are not traffic, and must not delay the preStop hook.
  stats_matcher:
    exclusion_list:
      patterns: [{prefix: listener.ecp_status.}, {prefix: http.ecp_status.}, {prefix: cluster.ecp_admin.}]
# The settings of deploy/examples/recipes/bootstrap.yaml, for a heap of 80% of the memory limit. Only
# the kubelet knows the final limit, and it cannot multiply, so the thresholds are scaled instead.
overload_manager:
  refresh_interval: 0.25s
  resource_monitors:
    - name: envoy.resource_monitors.fixed_heap
      typed_config:
        "@type": type.googleapis.com/envoy.extensions.resource_monitors.fixed_heap.v3.FixedHeapConfig
        max_heap_size_bytes: $(MEMORY_LIMIT)
    - name: envoy.resource_monitors.global_downstream_max_connections
      typed_config:
        "@type": type.googleapis.com/envoy.extensions.resource_monitors.downstream_connections.v3.DownstreamConnectionsConfig
        max_active_downstream_connections: 20000
  buffer_factory_config: {minimum_account_to_track_power_of_two: 19}
  actions:
    - name: envoy.overload_actions.reset_high_memory_stream
      triggers: [{name: envoy.resource_monitors.fixed_heap, scaled: {scaling_threshold: 0.64, saturation_threshold: 0.72}}]
    - name: envoy.overload_actions.shrink_heap
      triggers: [{name: envoy.resource_monitors.fixed_heap, threshold: {value: 0.72}}]
    - name: envoy.overload_actions.stop_accepting_requests
      triggers: [{name: envoy.resource_monitors.fixed_heap, threshold: {value: 0.76}}]
static_resources:
  listeners:
    # Envoy serves no listener, not even this one, until it has the fleet's configuration.
    - name: ecp_status
      stat_prefix: ecp_status
      address: {socket_address: {address: $(POD_IP), port_value: 19001}}
      enable_reuse_port: false # or a Gateway's listener could share the port
      bypass_overload_manager: true
      ignore_global_conn_limit: true
      filter_chains:
        - filters:
            - name: envoy.filters.network.http_connection_manager
              typed_config:
                "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
                stat_prefix: ecp_status
                route_config:
                  virtual_hosts:
                    - name: ecp_status
                      domains: ["*"]
                      routes:
                        # A pod that was ready stays ready: after a later rejection, and while Envoy drains,
                        # so that kube-proxy can still use a node's last, terminating pod. The flag is a
                        # runtime value, because each worker has its own Lua state.
                        - match: {path: /ready, runtime_fraction: {runtime_key: ecp.ready, default_value: {numerator: 0}}}
                          direct_response: {status: 200}
                        # Envoy also finishes its initialization when it rejects its configuration.
                        - match: {path: /ready}
                          direct_response: {status: 503}
                          typed_per_filter_config:
                            envoy.filters.http.lua:
                              "@type": type.googleapis.com/envoy.extensions.filters.http.lua.v3.LuaPerRoute
                              source_code:
                                inline_string: |
                                  function envoy_on_request(request)
                                    local function admin(method, path)
                                      local headers, body = request:httpCall("ecp_admin",
                                        {[":method"] = method, [":path"] = path, [":authority"] = "admin"}, "", 5000)
                                      assert(headers[":status"] == "200", body)
                                      return "\n" .. (body or "")
                                    end
                                    local stats = admin("GET", "/stats?usedonly&type=Counters&filter=update_(rejected|success)")
                                    for name in stats:gmatch("\n([^\n]+)%.update_rejected: [1-9]") do
                                      if not stats:find("\n" .. name .. ".update_success: ", 1, true) then
                                        request:respond({[":status"] = "503"}, "Envoy has rejected its configuration: " .. name)
                                      end
                                    end
                                    admin("POST", "/runtime_modify?ecp.ready=100")
                                    request:respond({[":status"] = "200"}, "")
                                  end
                        # This needs a worker and the main thread. The admin page is cheap, and always succeeds.
                        - match: {path: /live}
                          route: {cluster: ecp_admin, prefix_rewrite: /hot_restart_version}
                        - match: {path: /stats/prometheus, headers: [{name: ":method", string_match: {exact: GET}}]}
                          route: {cluster: ecp_admin}
                http_filters:
                  - name: envoy.filters.http.lua
                    typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua}
                  - name: envoy.filters.http.router
                    typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}
  clusters:
    - name: ecp_admin
      load_assignment:
        cluster_name: ecp_admin
        endpoints:
          - lb_endpoints:
              - endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: 9901}}}
