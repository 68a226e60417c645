{
  "node": {
    "cluster": "edge",
    "id": "edge-1"
  },
  "server_listener_resource_name_template": "grpc/server?listening_address=%s",
  "xds_servers": [
    {
      "channel_creds": [
        {
          "type": "insecure"
        }
      ],
      "server_features": [
        "xds_v3"
      ],
      "server_uri": "cp.example.com:18000"
    }
  ]
}
---
{
  "node": {
    "cluster": "edge",
    "id": "edge-1",
    "locality": {}
  },
  "server_listener_resource_name_template": "grpc/server?listening_address=%s",
  "xds_servers": [
    {
      "channel_creds": [
        {
          "type": "insecure"
        }
      ],
      "server_features": [
        "xds_v3"
      ],
      "server_uri": "cp.example.com:18000"
    }
  ]
}
