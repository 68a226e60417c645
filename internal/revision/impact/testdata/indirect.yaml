# Sites whose routes a listener reaches through ECDS, scoped routes, VHDS and an API listener.
"@type": type.googleapis.com/envoy.config.listener.v3.Listener
name: ecds
address: {socket_address: {address: 127.0.0.1, port_value: 81}}
filter_chains:
- filters:
  - name: ecds
    config_discovery:
      config_source: {ads: {}}
      type_urls: [type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager]
---
"@type": type.googleapis.com/envoy.config.core.v3.TypedExtensionConfig
name: ecds
typed_config:
  "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
  stat_prefix: http
  http_filters: [{name: router, typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}}]
  route_config:
    virtual_hosts: [{name: ecds, domains: [ecds.test], routes: [{match: {prefix: /}, stat_prefix: all, route: {cluster: web}}]}]
---
"@type": type.googleapis.com/envoy.config.listener.v3.Listener
name: scoped
address: {socket_address: {address: 127.0.0.1, port_value: 82}}
filter_chains:
- filters:
  - name: scoped
    typed_config:
      "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
      stat_prefix: http
      http_filters: [{name: router, typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}}]
      scoped_routes:
        name: regions
        scope_key_builder: {fragments: [{header_value_extractor: {name: x-region}}]}
        rds_config_source: {ads: {}}
        scoped_rds: {scoped_rds_config_source: {ads: {}}}
---
"@type": type.googleapis.com/envoy.config.route.v3.ScopedRouteConfiguration
name: eu
key: {fragments: [{string_key: eu}]}
route_configuration_name: eu
---
"@type": type.googleapis.com/envoy.config.route.v3.RouteConfiguration
name: eu
virtual_hosts: [{name: scoped, domains: [scoped.test], routes: [{match: {prefix: /}, stat_prefix: all, route: {cluster: web}}]}]
---
"@type": type.googleapis.com/envoy.config.listener.v3.Listener
name: vhds
address: {socket_address: {address: 127.0.0.1, port_value: 83}}
filter_chains:
- filters:
  - name: vhds
    typed_config:
      "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
      stat_prefix: http
      http_filters: [{name: router, typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}}]
      rds: {route_config_name: lazy, config_source: {ads: {}}}
---
"@type": type.googleapis.com/envoy.config.route.v3.RouteConfiguration
name: lazy
vhds: {config_source: {ads: {}}}
---
"@type": type.googleapis.com/envoy.config.route.v3.VirtualHost
route_config: lazy
name: vhds
domains: [vhds.test]
routes: [{match: {prefix: /}, stat_prefix: all, route: {cluster: web}}]
---
"@type": type.googleapis.com/envoy.config.listener.v3.Listener
name: api
api_listener:
  api_listener:
    "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
    stat_prefix: http
    http_filters: [{name: router, typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}}]
    route_config:
      virtual_hosts: [{name: api, domains: [api.test], routes: [{match: {prefix: /}, stat_prefix: all, route: {cluster: web}}]}]
---
"@type": type.googleapis.com/envoy.config.cluster.v3.Cluster
name: web
load_assignment:
  cluster_name: web
  endpoints: [{lb_endpoints: [{endpoint: {address: {socket_address: {address: 10.0.0.5, port_value: 8080}}}}]}]
