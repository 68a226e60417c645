# Redirects old.example.com/shop/... to https://store.example.com/...
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: old
spec:
  parentRefs: [{name: public}]
  hostnames: [old.example.com]
  rules:
    - matches:
        - path: {type: PathPrefix, value: /shop}
      filters:
        - type: RequestRedirect
          requestRedirect:
            scheme: https
            hostname: store.example.com
            path: {type: ReplacePrefixMatch, replacePrefixMatch: /}
            statusCode: 308
