# The supported fields of a BackendTrafficPolicy. The anchors are in definitions.yaml.
x-alternatives:
  faultInjection: put Envoy's fault filter in a raw TypedExtensionConfig, and name it in an ExtensionRef filter
  healthCheck.active.grpc: use the type TCP
  healthCheck.passive: use healthCheck.active
  loadBalancer.consistentHash.headers: hash one header with the type Header
  rateLimit.global: use rateLimit.local, which counts on each proxy
  rateLimit.local.rules.clientSelectors.methods: match the method in a named route rule, and target it with sectionName
  rateLimit.local.rules.clientSelectors.path: match the path in a named route rule, and target it with sectionName
  rateLimit.local.rules.clientSelectors.queryParams: match the parameter in a named route rule, and target it with sectionName
  timeout.http.maxStreamDuration: use requestTimeout
x-ignored-defaults:
  healthCheck.active.http.protocol: Auto
  loadBalancer.consistentHash.tableSize: 65537
  rateLimit.local.rules.clientSelectors.sourceCIDR.invert: false
  requestBuffer.mode: BufferAndLimit
type: object
required: [spec]
properties:
  spec:
    type: object
    x-kubernetes-validations:
      - *needsTargets
      - rule: "!has(self.compression) || !has(self.compressor)"
        message: set compressor or compression, but not both
    properties:
      <<: *targets
      mergeType: *mergeType
      rateLimit:
        type: object
        properties:
          type: {type: string, enum: [Local]}
          local:
            type: object
            properties:
              rules:
                type: array
                maxItems: 16
                items:
                  type: object
                  required: [limit]
                  properties:
                    limit:
                      type: object
                      required: [requests, unit]
                      properties:
                        requests: {type: integer, minimum: 1, maximum: 4294967295}
                        unit: {type: string, enum: [Second, Minute, Hour, Day, Week, Month, Year]}
                    clientSelectors:
                      type: array
                      maxItems: 8
                      items:
                        type: object
                        x-kubernetes-validations:
                          - rule: has(self.headers) || has(self.sourceCIDR)
                            message: set headers or sourceCIDR
                        properties:
                          sourceCIDR:
                            type: object
                            required: [value]
                            properties:
                              type: {type: string, enum: [Exact, Distinct], default: Exact}
                              value: *cidr
                          headers:
                            type: array
                            minItems: 1
                            maxItems: 16
                            items:
                              type: object
                              required: [name]
                              x-kubernetes-validations:
                                - rule: "self.type == 'Distinct' ? !has(self.value) && !self.invert : has(self.value)"
                                  message: the type Distinct has neither value nor invert, and the other types need a value
                              properties:
                                type: {type: string, enum: [Exact, RegularExpression, Distinct], default: Exact}
                                name: {type: string, maxLength: 256, pattern: '^:?[A-Za-z0-9!#$%&''*+.^_`|~-]+$'}
                                value: *text
                                invert: {type: boolean, default: false}
      healthCheck:
        type: object
        properties:
          active:
            type: object
            required: [type]
            x-kubernetes-validations:
              - rule: "has(self.http) == (self.type == 'HTTP') && (self.type == 'TCP' || !has(self.tcp))"
                message: the type HTTP needs http, and only the field of the chosen type can be set
            properties:
              type: {type: string, enum: [HTTP, TCP]}
              http:
                type: object
                required: [path]
                properties:
                  path: *path
                  hostname: *hostname
                  expectedStatuses: {type: array, maxItems: 500, items: *status}
              tcp: *empty
              interval: *duration
              timeout: *duration
              healthyThreshold: &threshold {type: integer, minimum: 1, maximum: 4294967295}
              unhealthyThreshold: *threshold
      loadBalancer:
        type: object
        required: [type]
        x-kubernetes-validations:
          - rule: has(self.consistentHash) == (self.type == 'ConsistentHash')
            message: set consistentHash if and only if the type is ConsistentHash
        properties:
          type: {type: string, enum: [RoundRobin, LeastRequest, Random, ConsistentHash]}
          consistentHash:
            type: object
            required: [type]
            x-kubernetes-validations:
              - rule: has(self.header) == (self.type == 'Header') && has(self.cookie) == (self.type == 'Cookie')
                message: set header for the type Header, cookie for the type Cookie, and neither for SourceIP
            properties:
              type: {type: string, enum: [SourceIP, Header, Cookie]}
              header: {type: object, required: [name], properties: {name: *token}}
              cookie:
                type: object
                required: [name]
                properties:
                  name: *token
                  ttl: *duration
                  attributes:
                    type: object
                    maxProperties: 16
                    additionalProperties: {type: string, maxLength: 1024, pattern: '^[ -:<-~]*$'}
      circuitBreaker:
        type: object
        properties:
          maxConnections: *count
          maxPendingRequests: *count
          maxParallelRequests: *count
          maxParallelRetries: *count
      timeout:
        type: object
        properties:
          tcp: {type: object, properties: {connectTimeout: *duration}}
          http:
            type: object
            properties: {requestTimeout: *duration, connectionIdleTimeout: *duration, streamIdleTimeout: *duration}
      retry:
        type: object
        properties:
          numRetries: *count
          retryOn:
            type: object
            properties:
              httpStatusCodes: {type: array, maxItems: 500, items: *status}
              triggers:
                type: array
                maxItems: 16
                items:
                  type: string
                  enum: [5xx, gateway-error, reset, reset-before-request, connect-failure, retriable-4xx, refused-stream,
                    retriable-status-codes, cancelled, deadline-exceeded, internal, resource-exhausted, unavailable]
          perRetry:
            type: object
            properties:
              timeout: *duration
              backOff: {type: object, properties: {baseInterval: *duration, maxInterval: *duration}}
      compressor: &compressors
        type: array
        maxItems: 3
        items:
          type: object
          required: [type]
          properties:
            type: {type: string, enum: [Gzip, Brotli, Zstd]}
            gzip: *empty
            brotli: *empty
            zstd: *empty
      compression: *compressors
      responseOverride:
        type: array
        maxItems: 32
        items:
          type: object
          required: [match]
          x-kubernetes-validations:
            - rule: has(self.response) != has(self.redirect)
              message: set exactly one of response and redirect
          properties:
            match:
              type: object
              required: [statusCodes]
              properties:
                statusCodes:
                  type: array
                  minItems: 1
                  maxItems: 50
                  items:
                    type: object
                    x-kubernetes-validations:
                      - rule: has(self.value) == (self.type == 'Value') && has(self.range) == (self.type == 'Range')
                        message: set value for the type Value, or range for the type Range
                    properties:
                      type: {type: string, enum: [Value, Range], default: Value}
                      value: *status
                      range:
                        type: object
                        required: [start, end]
                        x-kubernetes-validations: [{rule: self.start < self.end, message: end must be above start}]
                        properties: {start: *status, end: *status}
            response: *response
            redirect:
              type: object
              properties:
                scheme: {type: string, enum: [http, https]}
                hostname: *hostname
                port: *port
                statusCode: {type: integer, enum: [301, 302], default: 302}
                path:
                  type: object
                  required: [type, replaceFullPath]
                  properties:
                    type: {type: string, enum: [ReplaceFullPath]}
                    replaceFullPath: *path
      requestBuffer: {type: object, required: [limit], properties: {limit: *quantity}}
      httpUpgrade:
        type: array
        maxItems: 16
        items:
          type: object
          required: [type]
          properties:
            type: {type: string, maxLength: 256, pattern: '^[A-Za-z0-9!#$%&''*+./^_`|~-]+$'}
      tcpKeepalive: *tcpKeepalive
      connection: {type: object, properties: {bufferLimit: *quantity}}
      useClientProtocol: *boolean
