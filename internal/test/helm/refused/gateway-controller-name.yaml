# /gatewayController/controllerName
gatewayController: {enabled: true, controllerName: ecp}
