# JWT_SECRET
config: {JWT_SECRET: sesame}
