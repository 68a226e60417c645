# gatewayController.tokenSecret: nodes with config.INSECURE
gatewayController: {enabled: true, tokenSecret: my-token}
config: {INSECURE: "true"}
generateKeys: false
