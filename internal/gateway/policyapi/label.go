package policyapi

// LabelExposePolicy marks the policies of a site that `ecpctl expose` manages, and the Backends that
// they need. Pruning spares them, and earlier releases of ecpctl do not know the label.
const LabelExposePolicy = "ecp.internal/expose-policy"
