# Anchors for the schemas of Envoy Gateway's kinds, each of which is appended to this file.
x-definitions:
  - &boolean {type: boolean}
  - &empty {type: object}
  - &text {type: string, minLength: 1, maxLength: 2048, pattern: '^[^\x00-\x1f\x7f]*$'}
  - &texts {type: array, maxItems: 128, items: *text}
  - &name {type: string, minLength: 1, maxLength: 253}
  - &namespace {type: string, maxLength: 63, pattern: '^[a-z0-9]([-a-z0-9]*[a-z0-9])?$'}
  - &hostname {type: string, maxLength: 253, pattern: '^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$'}
  - &token {type: string, maxLength: 256, pattern: '^[A-Za-z0-9!#$%&''*+.^_`|~-]+$'}
  - &tokens {type: array, maxItems: 64, items: *token}
  - &path {type: string, maxLength: 1024, pattern: '^/[!-~]*$'}
  - &duration {type: string, pattern: '^([0-9]{1,5}(h|m|s|ms)){1,4}$'}
  - &quantity {x-kubernetes-int-or-string: true, minimum: 1, pattern: '^[0-9]{1,10}(\.[0-9]{1,9})?(k|M|G|Ki|Mi|Gi)?$'}
  - &count {type: integer, minimum: 0, maximum: 4294967295}
  - &port {type: integer, minimum: 1, maximum: 65535}
  - &status {type: integer, minimum: 100, maximum: 599}
  - &cidr {type: string, minLength: 1, maxLength: 64}
  - &cidrs {type: array, minItems: 1, maxItems: 4096, items: *cidr}
  - &mergeType {type: string, enum: [StrategicMerge, JSONMerge]}
  - &routeKinds {type: string, enum: [Gateway, ListenerSet, HTTPRoute, GRPCRoute, TLSRoute, TCPRoute, UDPRoute]}
  - &targetRef
    type: object
    required: [group, kind, name]
    properties:
      group: {type: string, enum: [gateway.networking.k8s.io]}
      kind: *routeKinds
      name: *name
      sectionName: *name
  - &targets
    targetRef: *targetRef
    targetRefs: {type: array, items: *targetRef}
    targetSelectors:
      type: array
      maxItems: 16
      items:
        type: object
        required: [kind]
        properties:
          group: {type: string, enum: [gateway.networking.k8s.io], default: gateway.networking.k8s.io}
          kind: *routeKinds
          matchLabels: {type: object, maxProperties: 64, additionalProperties: {type: string, maxLength: 63}}
          matchExpressions:
            type: array
            maxItems: 16
            items:
              type: object
              required: [key, operator]
              properties:
                key: *text
                operator: {type: string, enum: [In, NotIn, Exists, DoesNotExist]}
                values: {type: array, maxItems: 64, items: {type: string, maxLength: 63}}
  - &needsTargets
    rule: "has(self.targetRef) ? !has(self.targetRefs) : has(self.targetRefs) || has(self.targetSelectors)"
    message: set targetRefs, targetSelectors or targetRef, but not both targetRef and targetRefs
  - &secretRef
    type: object
    required: [name]
    properties:
      group: {type: string, enum: [""]}
      kind: {type: string, enum: [Secret]}
      namespace: *namespace
      name: *name
  - &backendRefs
    type: array
    minItems: 1
    maxItems: 1
    items: &backendRef
      type: object
      required: [name]
      properties:
        group: {type: string, enum: ["", gateway.envoyproxy.io]}
        kind: {type: string, enum: [Service, Backend]}
        namespace: *namespace
        name: *name
        port: *port
  - &configMapRef
    type: object
    required: [group, kind, name]
    properties:
      group: {type: string, enum: [""]}
      kind: {type: string, enum: [ConfigMap]}
      name: *name
  - &response
    type: object
    properties:
      statusCode: {type: integer, minimum: 200, maximum: 599}
      contentType: *text
      body:
        type: object
        x-kubernetes-validations:
          - rule: "has(self.inline) == (self.type == 'Inline') && has(self.valueRef) == (self.type == 'ValueRef')"
            message: set inline for the type Inline, or valueRef for the type ValueRef
        properties:
          type: {type: string, enum: [Inline, ValueRef], default: Inline}
          inline: {type: string}
          valueRef: *configMapRef
  - &tcpKeepalive
    type: object
    properties:
      probes: {type: integer, minimum: 1, maximum: 127}
      idleTime: *duration
      interval: *duration
