# /sources/networks/1
sources: {networks: [10.0.0.0/8, ca.example.com]}
