package policyapi

// SessionKeyPrefix starts the names of the secrets that sign the cookies of a fleet's OIDC policies.
// The policy's NAMESPACE/NAME follows, and after a change of provider a third segment.
func SessionKeyPrefix(fleet string) string { return "gateway/oidc/" + fleet + "/" }
