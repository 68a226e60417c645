# gatewayController.proxies: requires enrolment.enabled
gatewayController: {enabled: true, proxies: all}
enrolment: {enabled: false}
