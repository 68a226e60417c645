// Package sitefile reads and prints site files, which list the sites of a fleet in YAML.
//
// The keys of a file are the flags of "ecpctl expose" that describe a site. The package defines those
// flags too, from [site.Fields], and decodes a file through them, so the two cannot diverge. It leaves
// the meaning of a set of sites to the nodes. Its functions may be called from any goroutine.
package sitefile
