package fsm

// Types of the resources from which a fleet's Envoy resources are generated. Proxies never receive
// them. See [fsmpb.Document] and [fsmpb.TranslationInputs].
const (
	TypeDocument          = TypePrefix + "ecp.fsm.v1.Document"
	TypeTranslationInputs = TypePrefix + "ecp.fsm.v1.TranslationInputs"
)

// GeneratedPrefix starts the name of every generated resource. It is reserved in fleets that have
// documents. Ownership is by name, because the archive would not keep a flag on the resource.
const GeneratedPrefix = "gateway/"

// IsServed reports whether resources of a type are for proxies, as opposed to the translator.
func IsServed(typeURL string) bool {
	return typeURL != TypeDocument && typeURL != TypeTranslationInputs
}
