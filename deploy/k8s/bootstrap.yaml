# Bootstrap files for Envoys in this Kubernetes cluster. They match the output of `ecpctl
# bootstrap`, except that the proxy's identity is passed as flags:
#   envoy -c bootstrap.yaml --service-node $(POD_NAME) --service-cluster FLEET
# Envoy periodically resolves the headless Service to find all nodes, so it can fail over as nodes
# are added and removed. Files with "tls" in their name are for Envoys with a client certificate;
# certificate.yaml and authority.yaml give the paths at which to mount that certificate and the
# nodes' CA certificate.
apiVersion: v1
kind: ConfigMap
metadata:
  name: api-server-bootstrap
  namespace: envoy-control
  labels:
    app: api-server
    app.kubernetes.io/name: envoy-control
    app.kubernetes.io/instance: envoy-control
    app.kubernetes.io/component: node
data:
  bootstrap-tls.yaml: |
    node:
      client_features: [xds.config.supports-resource-ttl, xds.config.resource-in-sotw]
      metadata: {live_metrics_only: true}
    admin:
      address:
        socket_address: {address: 127.0.0.1, port_value: 0}
    dynamic_resources:
      ads_config:
        api_type: DELTA_GRPC
        transport_api_version: V3
        set_node_on_first_message_only: true
        grpc_services:
          - envoy_grpc:
              cluster_name: envoy_control_plane
              retry_policy:
                retry_back_off: {base_interval: 0.2s, max_interval: 5s}
      cds_config: {ads: {}, resource_api_version: V3, initial_fetch_timeout: 0s}
      lds_config: {ads: {}, resource_api_version: V3, initial_fetch_timeout: 0s}
    # Without metrics, a change that breaks a site is not rolled back.
    stats_flush_interval: 10s
    stats_sinks:
      - name: envoy.stat_sinks.metrics_service
        typed_config:
          "@type": type.googleapis.com/envoy.config.metrics.v3.MetricsServiceConfig
          transport_api_version: V3
          emit_tags_as_labels: true
          histogram_emit_mode: HISTOGRAM
          grpc_service: {envoy_grpc: {cluster_name: envoy_control_plane}}
    # AES-GCM instead of AES-CBC for the cookies of OIDC policies (CVE-2026-47775).
    layered_runtime:
      layers:
        - name: envoy_control_plane
          static_layer:
            envoy.reloadable_features.oauth2_use_gcm_encryption: true
            envoy.reloadable_features.oauth2_legacy_cbc_decrypt_compat: false
            # Close the connections of a replaced filter chain after their next response.
            envoy.reloadable_features.filter_chain_drain_uses_configured_strategy: false
        - name: envoy_control_plane_admin
          admin_layer: {}
    # Envoy opens no listener until every DNS lookup has succeeded or timed out.
    typed_dns_resolver_config:
      name: envoy.network.dns_resolver.cares
      typed_config:
        "@type": type.googleapis.com/envoy.extensions.network.dns_resolver.cares.v3.CaresDnsResolverConfig
        query_timeout_seconds: 1
        query_tries: 2
    static_resources:
      clusters:
        - name: envoy_control_plane
          type: STRICT_DNS
          connect_timeout: 1s
          lb_policy: ROUND_ROBIN
          typed_extension_protocol_options:
            envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
              "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
              explicit_http_config:
                http2_protocol_options:
                  connection_keepalive: {interval: 10s, timeout: 5s}
          transport_socket:
            name: envoy.transport_sockets.tls
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext
              common_tls_context:
                alpn_protocols: [h2]
                tls_params: {tls_minimum_protocol_version: TLSv1_3, tls_maximum_protocol_version: TLSv1_3}
                tls_certificate_sds_secret_configs:
                  - name: certificate
                    sds_config: {path_config_source: {path: /etc/envoy/certificate.yaml}, resource_api_version: V3}
                validation_context_sds_secret_config:
                  name: authority
                  sds_config: {path_config_source: {path: /etc/envoy/authority.yaml}, resource_api_version: V3}
          load_assignment:
            cluster_name: envoy_control_plane
            endpoints:
              - lb_endpoints:
                  - endpoint:
                      address:
                        socket_address: {address: api-server.envoy-control.svc, port_value: 18000}
  certificate.yaml: |
    resources:
      - "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret
        name: certificate
        tls_certificate:
          certificate_chain: {filename: /run/envoy/certificate/tls.crt}
          private_key: {filename: /run/envoy/certificate/tls.key}
          watched_directory: {path: /run/envoy/certificate}
  authority.yaml: |
    resources:
      - "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret
        name: authority
        validation_context:
          trusted_ca: {filename: /run/envoy/authority/ca.crt}
          watched_directory: {path: /run/envoy/authority}
          # Without this, any certificate from the CA would be accepted.
          match_typed_subject_alt_names:
            - {san_type: URI, matcher: {prefix: "spiffe://ecp.internal/node/"}}
