# The supported fields of an HTTPRouteFilter. The anchors are in definitions.yaml.
x-alternatives:
  directResponse.header: add a ResponseHeaderModifier filter to the rule
  matches: match the Cookie header in the route
  requestMirror: use the route's RequestMirror filter
type: object
required: [spec]
properties:
  spec:
    type: object
    properties:
      directResponse: *response
      urlRewrite:
        type: object
        properties:
          hostname: {type: object, required: [type], properties: {type: {type: string, enum: [Backend]}}}
          path:
            type: object
            required: [type, replaceRegexMatch]
            properties:
              type: {type: string, enum: [ReplaceRegexMatch]}
              replaceRegexMatch:
                type: object
                required: [pattern, substitution]
                properties:
                  pattern: *text
                  substitution: {type: string, maxLength: 2048, pattern: '^[^\x00-\x1f\x7f]*$'}
