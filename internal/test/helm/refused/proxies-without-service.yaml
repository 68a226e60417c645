# gatewayController.proxies: requires a serviceType
identity: {enabled: true}
enrolment: {enabled: true}
gatewayController: {enabled: true, proxies: annotated, serviceType: none}
