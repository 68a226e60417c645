# envoyHpa
gatewayController: {proxyDefaults: {provider: {kubernetes: {envoyHpa: {maxReplicas: 5}}}}}
