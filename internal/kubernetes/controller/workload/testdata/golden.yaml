apiVersion: apps/v1
kind: Deployment
metadata:
  labels:
    app.kubernetes.io/name: ecp-proxy
    gateway.networking.k8s.io/gateway-name: public
  name: public-ecp
  namespace: shop
  ownerReferences:
  - apiVersion: gateway.networking.k8s.io/v1
    controller: true
    kind: Gateway
    name: public
    uid: 7d1c
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: ecp-proxy
      gateway.networking.k8s.io/gateway-name: public
  strategy:
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
    type: RollingUpdate
  template:
    metadata:
      annotations:
        prometheus.io/path: /stats/prometheus
        prometheus.io/port: "19001"
        prometheus.io/scrape: "true"
      labels:
        app.kubernetes.io/name: ecp-proxy
        gateway.networking.k8s.io/gateway-name: public
    spec:
      automountServiceAccountToken: false
      containers:
      - args:
        - --concurrency
        - "2"
        - --log-level
        - warn
        - --disable-hot-restart
        - --drain-strategy
        - immediate
        - --config-yaml
        - |-
          {
           "admin": {
            "address": {
             "socket_address": {
              "address": "127.0.0.1",
              "port_value": 9901
             }
            },
            "ignore_global_conn_limit": true
           },
           "dynamic_resources": {
            "ads_config": {
             "api_type": "DELTA_GRPC",
             "grpc_services": [
              {
               "envoy_grpc": {
                "cluster_name": "envoy_control_plane",
                "retry_policy": {
                 "retry_back_off": {
                  "base_interval": "0.2s",
                  "max_interval": "5s"
                 }
                }
               }
              }
             ],
             "set_node_on_first_message_only": true,
             "transport_api_version": "V3"
            },
            "cds_config": {
             "ads": {},
             "initial_fetch_timeout": "0s",
             "resource_api_version": "V3"
            },
            "lds_config": {
             "ads": {},
             "initial_fetch_timeout": "0s",
             "resource_api_version": "V3"
            }
           },
           "layered_runtime": {
            "layers": [
             {
              "name": "envoy_control_plane",
              "static_layer": {
               "envoy.reloadable_features.filter_chain_drain_uses_configured_strategy": false,
               "envoy.reloadable_features.oauth2_legacy_cbc_decrypt_compat": false,
               "envoy.reloadable_features.oauth2_use_gcm_encryption": true
              }
             },
             {
              "admin_layer": {},
              "name": "envoy_control_plane_admin"
             }
            ]
           },
           "node": {
            "client_features": [
             "xds.config.supports-resource-ttl",
             "xds.config.resource-in-sotw",
             "ecp.complete-first-ack"
            ],
            "cluster": "shop.public",
            "id": "$(POD_NAME)",
            "metadata": {
             "live_metrics_only": true,
             "tenant": "kubernetes"
            }
           },
           "overload_manager": {
            "actions": [
             {
              "name": "envoy.overload_actions.reset_high_memory_stream",
              "triggers": [
               {
                "name": "envoy.resource_monitors.fixed_heap",
                "scaled": {
                 "saturation_threshold": 0.72,
                 "scaling_threshold": 0.64
                }
               }
              ]
             },
             {
              "name": "envoy.overload_actions.shrink_heap",
              "triggers": [
               {
                "name": "envoy.resource_monitors.fixed_heap",
                "threshold": {
                 "value": 0.72
                }
               }
              ]
             },
             {
              "name": "envoy.overload_actions.stop_accepting_requests",
              "triggers": [
               {
                "name": "envoy.resource_monitors.fixed_heap",
                "threshold": {
                 "value": 0.76
                }
               }
              ]
             }
            ],
            "buffer_factory_config": {
             "minimum_account_to_track_power_of_two": 19
            },
            "refresh_interval": "0.25s",
            "resource_monitors": [
             {
              "name": "envoy.resource_monitors.fixed_heap",
              "typed_config": {
               "@type": "type.googleapis.com/envoy.extensions.resource_monitors.fixed_heap.v3.FixedHeapConfig",
               "max_heap_size_bytes": "$(MEMORY_LIMIT)"
              }
             },
             {
              "name": "envoy.resource_monitors.global_downstream_max_connections",
              "typed_config": {
               "@type": "type.googleapis.com/envoy.extensions.resource_monitors.downstream_connections.v3.DownstreamConnectionsConfig",
               "max_active_downstream_connections": 20000
              }
             }
            ]
           },
           "static_resources": {
            "clusters": [
             {
              "connect_timeout": "1s",
              "lb_policy": "ROUND_ROBIN",
              "load_assignment": {
               "cluster_name": "envoy_control_plane",
               "endpoints": [
                {
                 "lb_endpoints": [
                  {
                   "endpoint": {
                    "address": {
                     "socket_address": {
                      "address": "envoy-control.envoy-control.svc.cluster.local",
                      "port_value": 18000
                     }
                    }
                   }
                  }
                 ]
                }
               ]
              },
              "name": "envoy_control_plane",
              "transport_socket": {
               "name": "envoy.transport_sockets.tls",
               "typed_config": {
                "@type": "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext",
                "common_tls_context": {
                 "alpn_protocols": [
                  "h2"
                 ],
                 "tls_certificate_sds_secret_configs": [
                  {
                   "name": "certificate",
                   "sds_config": {
                    "path_config_source": {
                     "path": "/run/envoy/identity/certificate.yaml"
                    },
                    "resource_api_version": "V3"
                   }
                  }
                 ],
                 "tls_params": {
                  "tls_maximum_protocol_version": "TLSv1_3",
                  "tls_minimum_protocol_version": "TLSv1_3"
                 },
                 "validation_context_sds_secret_config": {
                  "name": "authority",
                  "sds_config": {
                   "path_config_source": {
                    "path": "/run/envoy/identity/authority.yaml"
                   },
                   "resource_api_version": "V3"
                  }
                 }
                }
               }
              },
              "type": "STRICT_DNS",
              "typed_extension_protocol_options": {
               "envoy.extensions.upstreams.http.v3.HttpProtocolOptions": {
                "@type": "type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions",
                "explicit_http_config": {
                 "http2_protocol_options": {
                  "connection_keepalive": {
                   "interval": "10s",
                   "timeout": "5s"
                  }
                 }
                }
               }
              }
             },
             {
              "load_assignment": {
               "cluster_name": "ecp_admin",
               "endpoints": [
                {
                 "lb_endpoints": [
                  {
                   "endpoint": {
                    "address": {
                     "socket_address": {
                      "address": "127.0.0.1",
                      "port_value": 9901
                     }
                    }
                   }
                  }
                 ]
                }
               ]
              },
              "name": "ecp_admin"
             }
            ],
            "listeners": [
             {
              "address": {
               "socket_address": {
                "address": "$(POD_IP)",
                "port_value": 19001
               }
              },
              "bypass_overload_manager": true,
              "enable_reuse_port": false,
              "filter_chains": [
               {
                "filters": [
                 {
                  "name": "envoy.filters.network.http_connection_manager",
                  "typed_config": {
                   "@type": "type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager",
                   "http_filters": [
                    {
                     "name": "envoy.filters.http.lua",
                     "typed_config": {
                      "@type": "type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua"
                     }
                    },
                    {
                     "name": "envoy.filters.http.router",
                     "typed_config": {
                      "@type": "type.googleapis.com/envoy.extensions.filters.http.router.v3.Router"
                     }
                    }
                   ],
                   "route_config": {
                    "virtual_hosts": [
                     {
                      "domains": [
                       "*"
                      ],
                      "name": "ecp_status",
                      "routes": [
                       {
                        "direct_response": {
                         "status": 200
                        },
                        "match": {
                         "path": "/ready",
                         "runtime_fraction": {
                          "default_value": {
                           "numerator": 0
                          },
                          "runtime_key": "ecp.ready"
                         }
                        }
                       },
                       {
                        "direct_response": {
                         "status": 503
                        },
                        "match": {
                         "path": "/ready"
                        },
                        "typed_per_filter_config": {
                         "envoy.filters.http.lua": {
                          "@type": "type.googleapis.com/envoy.extensions.filters.http.lua.v3.LuaPerRoute",
                          "source_code": {
                           "inline_string": "function envoy_on_request(request)\n  local function admin(method, path)\n    local headers, body = request:httpCall(\"ecp_admin\",\n      {[\":method\"] = method, [\":path\"] = path, [\":authority\"] = \"admin\"}, \"\", 5000)\n    assert(headers[\":status\"] == \"200\", body)\n    return \"\\n\" .. (body or \"\")\n  end\n  local stats = admin(\"GET\", \"/stats?usedonly\u0026type=Counters\u0026filter=update_(rejected|success)\")\n  for name in stats:gmatch(\"\\n([^\\n]+)%.update_rejected: [1-9]\") do\n    if not stats:find(\"\\n\" .. name .. \".update_success: \", 1, true) then\n      request:respond({[\":status\"] = \"503\"}, \"Envoy has rejected its configuration: \" .. name)\n    end\n  end\n  admin(\"POST\", \"/runtime_modify?ecp.ready=100\")\n  request:respond({[\":status\"] = \"200\"}, \"\")\nend\n"
                          }
                         }
                        }
                       },
                       {
                        "match": {
                         "path": "/live"
                        },
                        "route": {
                         "cluster": "ecp_admin",
                         "prefix_rewrite": "/hot_restart_version"
                        }
                       },
                       {
                        "match": {
                         "headers": [
                          {
                           "name": ":method",
                           "string_match": {
                            "exact": "GET"
                           }
                          }
                         ],
                         "path": "/stats/prometheus"
                        },
                        "route": {
                         "cluster": "ecp_admin"
                        }
                       }
                      ]
                     }
                    ]
                   },
                   "stat_prefix": "ecp_status"
                  }
                 }
                ]
               }
              ],
              "ignore_global_conn_limit": true,
              "name": "ecp_status",
              "stat_prefix": "ecp_status"
             }
            ]
           },
           "stats_config": {
            "stats_matcher": {
             "exclusion_list": {
              "patterns": [
               {
                "prefix": "listener.ecp_status."
               },
               {
                "prefix": "http.ecp_status."
               },
               {
                "prefix": "cluster.ecp_admin."
               }
              ]
             }
            }
           },
           "stats_flush_interval": "10s",
           "stats_sinks": [
            {
             "name": "envoy.stat_sinks.metrics_service",
             "typed_config": {
              "@type": "type.googleapis.com/envoy.config.metrics.v3.MetricsServiceConfig",
              "emit_tags_as_labels": true,
              "grpc_service": {
               "envoy_grpc": {
                "cluster_name": "envoy_control_plane"
               }
              },
              "histogram_emit_mode": "HISTOGRAM",
              "transport_api_version": "V3"
             }
            }
           ],
           "typed_dns_resolver_config": {
            "name": "envoy.network.dns_resolver.cares",
            "typed_config": {
             "@type": "type.googleapis.com/envoy.extensions.network.dns_resolver.cares.v3.CaresDnsResolverConfig",
             "query_timeout_seconds": 1,
             "query_tries": 2
            }
           }
          }
        command:
        - envoy
        env:
        - name: POD_NAME
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.name
        - name: POD_IP
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: status.podIP
        - name: MEMORY_LIMIT
          valueFrom:
            resourceFieldRef:
              divisor: "1"
              resource: limits.memory
        image: envoyproxy/envoy:v1.40.2
        lifecycle:
          preStop:
            exec:
              command:
              - bash
              - -c
              - |
                admin() { { printf '%s HTTP/1.1\r\nHost: admin\r\nConnection: close\r\n\r\n' "$1" >&3; cat <&3; } 3<>/dev/tcp/127.0.0.1/9901; }
                admin 'POST /healthcheck/fail'
                sleep 30
                while admin 'GET /stats?filter=downstream_cx_active' | grep -v '^listener\.admin\.' | grep -q '^listener\..*: [1-9]'; do sleep 1; done
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /live
            port: 19001
          periodSeconds: 5
          terminationGracePeriodSeconds: 1
          timeoutSeconds: 5
        name: envoy
        ports:
        - containerPort: 19001
          name: metrics
          protocol: TCP
        readinessProbe:
          httpGet:
            path: /ready
            port: 19001
          periodSeconds: 2
          successThreshold: 2
        resources:
          limits:
            memory: 512Mi
          requests:
            cpu: 100m
            memory: 128Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 2147483647
          httpGet:
            path: /live
            port: 19001
          periodSeconds: 1
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - mountPath: /run/envoy/identity
          name: identity
          readOnly: true
      enableServiceLinks: false
      securityContext:
        fsGroup: 101
        runAsGroup: 101
        runAsNonRoot: true
        runAsUser: 101
        seccompProfile:
          type: RuntimeDefault
        sysctls:
        - name: net.ipv4.ip_unprivileged_port_start
          value: "0"
      serviceAccountName: public-ecp
      terminationGracePeriodSeconds: 140
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/name: ecp-proxy
            gateway.networking.k8s.io/gateway-name: public
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - name: identity
        secret:
          secretName: public-ecp
status: {}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/name: ecp-proxy
    gateway.networking.k8s.io/gateway-name: public
  name: public-ecp
  namespace: shop
  ownerReferences:
  - apiVersion: gateway.networking.k8s.io/v1
    controller: true
    kind: Gateway
    name: public
    uid: 7d1c
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: ecp-proxy
      gateway.networking.k8s.io/gateway-name: public
  unhealthyPodEvictionPolicy: AlwaysAllow
status:
  currentHealthy: 0
  desiredHealthy: 0
  disruptionsAllowed: 0
  expectedPods: 0
---
apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/name: ecp-proxy
  name: public-ecp
  namespace: shop
  ownerReferences:
  - apiVersion: gateway.networking.k8s.io/v1
    controller: true
    kind: Gateway
    name: public
    uid: 7d1c
