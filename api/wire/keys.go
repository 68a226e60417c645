package wire

// The kinds of a ClusterKey.
const (
	KeyNodeCA  = "node_ca"
	KeyProxyCA = "proxy_ca"
	KeyJWT     = "jwt_secret"
	KeyGossip  = "gossip_key"
	KeySecrets = "secrets_key"
)

// ClusterKeys describes the CAs and keys that the nodes are running with.
type ClusterKeys struct {
	// Rotating is true if there are several keys of one kind.
	Rotating bool         `json:"rotating"`
	Keys     []ClusterKey `json:"keys"`
	// NodeCA has the certificates of the node CAs, as PEM.
	NodeCA string `json:"node_ca"`
	// Missing names the nodes whose keys are not included.
	Missing []MissingNode `json:"missing,omitempty"`
	// Warnings describe risks that do not stop a rotation.
	Warnings []string `json:"warnings,omitempty"`
}

// ClusterKey is one CA or key.
type ClusterKey struct {
	Kind string `json:"kind"`
	// ID is a fingerprint.
	ID string `json:"id"`
	// SignsOn lists the nodes that sign or encrypt with the key, and TrustedOn those that accept it.
	SignsOn   []string `json:"signs_on"`
	TrustedOn []string `json:"trusted_on"`
	// NeededBy describes the agents, proxies and encrypted values that depend on an old key.
	NeededBy []string `json:"needed_by"`
}
