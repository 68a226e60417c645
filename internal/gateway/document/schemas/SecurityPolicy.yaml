# The supported fields of a SecurityPolicy. The anchors are in definitions.yaml.
x-alternatives:
  authorization.rules.cel: match principal.clientCIDRs or principal.jwt, or use extAuth
  authorization.rules.operation: match the method or path in a named route rule, and target it with sectionName
  authorization.rules.principal.headers: match the header in a named route rule, and target it with sectionName
  authorization.rules.principal.clientIPGeoLocations: list the address ranges in clientCIDRs
  cors.allowOriginRegexes: use a wildcard in allowOrigins
  extAuth.contextExtensions.valueRef: use value
  extAuth.grpc.backendRef: use backendRefs
  extAuth.http.backendRef: use backendRefs
  extAuth.http.pathOverride: use path, which precedes the request's path
  jwt.failOpen: use optional to admit requests without a token
  jwt.providers.localJWKS: serve the keys over HTTP, and use remoteJWKS
  oidc.forwardIDToken: use forwardAccessToken, or copy claims with jwt
x-ignored-defaults:
  extAuth.grpc.backendRefs.weight: 1
  extAuth.http.backendRefs.weight: 1
  jwt.providers.remoteJWKS.backendRefs.weight: 1
  oidc.provider.backendRefs.weight: 1
type: object
required: [spec]
properties:
  spec:
    type: object
    x-kubernetes-validations:
      - *needsTargets
      - rule: "[has(self.jwt), has(self.basicAuth), has(self.apiKeyAuth)].filter(x, x).size() <= 1"
        message: jwt, basicAuth and apiKeyAuth exclude each other; use one of them for each route
      - rule: "!has(self.oidc) || !has(self.basicAuth) && !has(self.apiKeyAuth)"
        message: oidc excludes basicAuth and apiKeyAuth; use one of them for each route
    properties:
      <<: *targets
      mergeType: *mergeType
      basicAuth:
        type: object
        required: [users]
        properties:
          users: *secretRef
          forwardUsernameHeader: *token
      apiKeyAuth:
        type: object
        required: [credentialRefs, extractFrom]
        properties:
          credentialRefs: {type: array, minItems: 1, maxItems: 64, items: *secretRef}
          extractFrom:
            type: array
            minItems: 1
            maxItems: 16
            items:
              type: object
              x-kubernetes-validations:
                - rule: "[has(self.headers), has(self.params), has(self.cookies)].filter(x, x).size() == 1"
                  message: set exactly one of headers, params and cookies
              properties:
                headers: {type: array, minItems: 1, maxItems: 16, items: *token}
                params: {type: array, minItems: 1, maxItems: 16, items: *text}
                cookies: {type: array, minItems: 1, maxItems: 16, items: *token}
          forwardClientIDHeader: *token
          sanitize: *boolean
      jwt:
        type: object
        required: [providers]
        properties:
          optional: *boolean
          providers:
            type: array
            minItems: 1
            maxItems: 16
            x-kubernetes-list-type: map
            x-kubernetes-list-map-keys: [name]
            items:
              type: object
              required: [name, remoteJWKS]
              properties:
                name: *name
                issuer: {type: string, maxLength: 253}
                audiences: {type: array, maxItems: 8, items: *text}
                remoteJWKS:
                  type: object
                  required: [uri]
                  properties:
                    uri: *text
                    backendRefs: *backendRefs
                    cacheDuration: *duration
                claimToHeaders:
                  type: array
                  maxItems: 64
                  items: {type: object, required: [header, claim], properties: {header: *token, claim: *text}}
                extractFrom:
                  type: object
                  properties:
                    headers:
                      type: array
                      maxItems: 16
                      items:
                        type: object
                        required: [name]
                        properties:
                          name: *token
                          valuePrefix: {type: string, maxLength: 256, pattern: '^[^\x00-\x1f\x7f]*$'}
                    cookies: *tokens
                    params: *texts
      oidc:
        type: object
        required: [provider, clientSecret]
        x-kubernetes-validations:
          - rule: has(self.clientID) != has(self.clientIDRef)
            message: set exactly one of clientID and clientIDRef
        properties:
          provider:
            type: object
            required: [issuer]
            properties:
              issuer: *text
              authorizationEndpoint: *text
              tokenEndpoint: *text
              endSessionEndpoint: *text
              backendRefs: *backendRefs
          clientID: *text
          clientIDRef: *secretRef
          clientSecret: *secretRef
          scopes: *texts
          redirectURL: *text
          logoutPath: *path
          forwardAccessToken: *boolean
          passThroughAuthHeader: *boolean
          refreshToken: *boolean
          defaultTokenTTL: *duration
          defaultRefreshTokenTTL: *duration
          cookieNames: {type: object, properties: {accessToken: *token, idToken: *token}}
          cookieDomain: *hostname
      extAuth:
        type: object
        x-kubernetes-validations:
          - rule: has(self.http) != has(self.grpc)
            message: set exactly one of http and grpc
        properties:
          http:
            type: object
            required: [backendRefs]
            properties:
              backendRefs:
                type: array
                minItems: 1
                maxItems: 2
                items: *backendRef
                x-kubernetes-validations:
                  - rule: size(self) < 2 || self[0].name == 'ecp.internal/settings'
                    message: must have at most 1 item
              path: {type: string, maxLength: 1024, pattern: '^(/[!-~]*)?$'}
              headersToBackend: *tokens
          grpc: {type: object, required: [backendRefs], properties: {backendRefs: *backendRefs}}
          headersToExtAuth: *tokens
          contextExtensions:
            type: array
            maxItems: 64
            x-kubernetes-list-type: map
            x-kubernetes-list-map-keys: [name]
            items:
              type: object
              required: [name, value]
              properties: {name: *name, type: {type: string, enum: [Value], default: Value}, value: {type: string}}
          failOpen: *boolean
          timeout: *duration
      authorization:
        type: object
        properties:
          defaultAction: &action {type: string, enum: [Allow, Deny]}
          rules:
            type: array
            maxItems: 256
            items:
              type: object
              required: [action, principal]
              properties:
                name: *name
                action: *action
                principal:
                  type: object
                  x-kubernetes-validations:
                    - rule: has(self.clientCIDRs) || has(self.jwt)
                      message: set clientCIDRs or jwt
                  properties:
                    clientCIDRs: *cidrs
                    jwt:
                      type: object
                      required: [provider]
                      x-kubernetes-validations:
                        - rule: has(self.claims) || has(self.scopes)
                          message: set claims or scopes
                      properties:
                        provider: *name
                        scopes: {type: array, minItems: 1, maxItems: 16, items: *name}
                        claims:
                          type: array
                          minItems: 1
                          maxItems: 16
                          items:
                            type: object
                            required: [name, values]
                            properties:
                              name: *name
                              valueType: {type: string, enum: [String, StringArray], default: String}
                              values: {type: array, minItems: 1, maxItems: 128, items: *text}
      cors:
        type: object
        properties:
          allowOrigins:
            type: array
            maxItems: 128
            items: {type: string, maxLength: 253, pattern: '^(\*|[A-Za-z][A-Za-z0-9+.-]*://(\*|(\*\.)?[\w-]+(\.[\w-]+)*)(:\d{1,5})?)$'}
          allowMethods: *tokens
          allowHeaders: *tokens
          exposeHeaders: *tokens
          maxAge: *duration
          allowCredentials: *boolean
