package policyapi

// LabelExposePolicy marks the policies of a site that `ecpctl expose` manages, and the Backends that
// they need. Pruning spares them, and earlier releases of ecpctl do not know the label.
const LabelExposePolicy = "ecp.internal/expose-policy"

// The names of the rules that `ecpctl expose` adds for --path, and for --public alone, start with these.
const (
	ExposePathRule   = "expose-path-"
	ExposePublicRule = "expose-public-"
)
