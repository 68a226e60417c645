# PEER_TLS
config: {PEER_TLS: only}
