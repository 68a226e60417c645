package envoyfile

// Import returns the resources in a single bootstrap file or /config_dump response, given as JSON.
// It uses an [Importer] with the default options.
//
// Deprecated: Use [NewImporter], which also imports configurations that span several files.
func Import(raw []byte) (*Imported, error) {
	i := NewImporter(Options{})
	if err := i.Read("", raw); err != nil {
		return nil, err
	}
	return i.Finish()
}
