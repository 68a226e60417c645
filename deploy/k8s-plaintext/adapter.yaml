# prometheus-adapter rules for the autoscaler's metrics. Use this as the adapter's --config, or
# merge the rules into its existing configuration.
apiVersion: v1
kind: ConfigMap
metadata:
  name: api-server-adapter-rules
  namespace: envoy-control
  labels:
    app: api-server
    app.kubernetes.io/name: envoy-control
    app.kubernetes.io/instance: envoy-control
    app.kubernetes.io/component: node
data:
  config.yaml: |
    # In the supplied scrape configurations, the instance label is the pod name.
    rules:
      - seriesQuery: 'http_requests_total{namespace!="",instance!=""}'
        resources:
          overrides:
            namespace: {resource: namespace}
            instance: {resource: pod}
        name:
          as: http_requests_per_second
        metricsQuery: 'sum(rate(<<.Series>>{<<.LabelMatchers>>}[2m])) by (<<.GroupBy>>)'
      - seriesQuery: 'ecp_xds_streams{namespace!="",instance!=""}'
        resources:
          overrides:
            namespace: {resource: namespace}
            instance: {resource: pod}
        name:
          as: ecp_xds_streams
        metricsQuery: 'sum(<<.Series>>{<<.LabelMatchers>>}) by (<<.GroupBy>>)'
