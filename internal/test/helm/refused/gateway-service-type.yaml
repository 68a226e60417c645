# /gatewayController/serviceType
gatewayController: {enabled: true, serviceType: ExternalName}
