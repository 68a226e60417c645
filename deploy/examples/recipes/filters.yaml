# Requires a JWT and limits the request rate, with two raw Envoy filters. They run in name order.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: api
spec:
  parentRefs: [{name: public}]
  hostnames: [api.example.com]
  rules:
    - filters:
        - type: ExtensionRef
          extensionRef: {group: ecp.internal, kind: Filter, name: jwt}
        - type: ExtensionRef
          extensionRef: {group: ecp.internal, kind: Filter, name: rate-limit}
      backendRefs: [{name: store, port: 80}]
---
"@type": type.googleapis.com/envoy.config.core.v3.TypedExtensionConfig
name: jwt
typed_config:
  "@type": type.googleapis.com/envoy.extensions.filters.http.jwt_authn.v3.JwtAuthentication
  providers:
    login:
      issuer: https://login.example.com
      audiences: [api]
      # This key accepts sample.jwt, which is public. Replace it with your provider's keys, or with
      # remote_jwks and a raw cluster.
      local_jwks:
        inline_string: '{"keys": [{"kty": "OKP", "crv": "Ed25519", "x": "jyVW0Vix8xsJH7JAgl0VrS5w9C_D7WLcf1e5WLp5VFs"}]}'
  rules:
    - match: {prefix: /}
      requires: {provider_name: login}
---
"@type": type.googleapis.com/envoy.config.core.v3.TypedExtensionConfig
name: rate-limit
typed_config:
  "@type": type.googleapis.com/envoy.extensions.filters.http.local_ratelimit.v3.LocalRateLimit
  stat_prefix: api
  # Each proxy counts separately, and all clients share the bucket.
  token_bucket: {max_tokens: 10, tokens_per_fill: 10, fill_interval: 60s}
  filter_enabled: {default_value: {numerator: 100}, runtime_key: api_rate_limit_enabled}
  filter_enforced: {default_value: {numerator: 100}, runtime_key: api_rate_limit_enforced}
