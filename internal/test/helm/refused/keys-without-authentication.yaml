# generateKeys: a generated JWT_SECRET
generateKeys: true
config: {INSECURE: true}
