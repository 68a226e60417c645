# All voters are within the minimum replica count, so scaling never affects the quorum.
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: api-server-hpa
  namespace: envoy-control
  labels:
    app: api-server
    app.kubernetes.io/name: envoy-control
    app.kubernetes.io/instance: envoy-control
    app.kubernetes.io/component: node
spec:
  scaleTargetRef:
    apiVersion: apps/v1
    kind: StatefulSet
    name: api-server
  minReplicas: 3
  maxReplicas: 20
  metrics:
    - type: Resource
      resource:
        name: cpu
        target:
          type: Utilization
          averageUtilization: 70
    - type: Pods
      pods:
        metric:
          name: ecp_xds_streams
        target:
          type: AverageValue
          averageValue: "5000"
    - type: Pods
      pods:
        metric:
          name: http_requests_per_second
        target:
          type: AverageValue
          averageValue: "1000"
  behavior:
    scaleUp:
      policies:
        - type: Pods
          value: 2
          periodSeconds: 60
    # Removing a pod moves its proxies to the other pods, so remove one at a time, and only after
    # the load has been low for ten minutes.
    scaleDown:
      stabilizationWindowSeconds: 600
      policies:
        - type: Pods
          value: 1
          periodSeconds: 120
