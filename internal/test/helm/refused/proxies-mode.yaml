# /gatewayController/proxies
gatewayController: {enabled: true, proxies: managed}
