package kinds

// The Kubernetes controller marks the references that must not resolve, and the translator reports why.
const (
	// ForbiddenGroup replaces the group in references to raw clusters, which would bypass the isolation
	// of namespaces.
	ForbiddenGroup = "forbidden." + OwnGroup
	// UnusablePrefix, followed by the reason, replaces the name of a Secret that the fleet cannot use.
	UnusablePrefix = "/"
)
