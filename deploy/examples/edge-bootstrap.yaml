# Limits for an Envoy that faces the internet. They protect the whole process, so they belong in its
# bootstrap, not in the fleet:
#
#   ecpctl bootstrap edge-1 --fleet edge --merge edge-bootstrap.yaml > bootstrap.yaml
overload_manager:
  refresh_interval: 0.25s
  resource_monitors:
    - name: envoy.resource_monitors.fixed_heap
      typed_config:
        "@type": type.googleapis.com/envoy.extensions.resource_monitors.fixed_heap.v3.FixedHeapConfig
        # 2 GiB. Use about two thirds of the memory that the process may have.
        max_heap_size_bytes: 2147483648
    - name: envoy.resource_monitors.global_downstream_max_connections
      typed_config:
        "@type": type.googleapis.com/envoy.extensions.resource_monitors.downstream_connections.v3.DownstreamConnectionsConfig
        # Keep this below half of the limit on open files (ulimit -n): backends need connections too.
        max_active_downstream_connections: 30000
  actions:
    # Return free memory to the system.
    - name: envoy.overload_actions.shrink_heap
      triggers:
        - {name: envoy.resource_monitors.fixed_heap, threshold: {value: 0.9}}
    # Answer new requests with 503 rather than run out of memory.
    - name: envoy.overload_actions.stop_accepting_requests
      triggers:
        - {name: envoy.resource_monitors.fixed_heap, threshold: {value: 0.97}}
