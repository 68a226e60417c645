package envoyfile

import (
	"maps"
	"strings"
)

// gzipValues has the values of fields of the old gzip filter, and what they are for its successor.
var gzipValues = map[string]map[string]string{
	"compression_level":    {"BEST": "BEST_COMPRESSION", "DEFAULT": "DEFAULT_COMPRESSION", "SPEED": "BEST_SPEED"},
	"compression_strategy": {"DEFAULT": "DEFAULT_STRATEGY", "HUFFMAN": "HUFFMAN_ONLY"},
}

// replaceGzip replaces the gzip filter, which Envoy no longer has, by the compressor. It reports whether o was that filter.
func replaceGzip(o object) bool {
	config := o.object("config")
	if config == nil {
		config = o.object("typed_config")
	}
	if isTrue(o.field("is_optional")) {
		return false
	}
	if name := o.text("name"); !strings.HasSuffix(config.typeName(), ".Gzip") &&
		(config.typeName() != "" || name != "envoy.gzip" && name != "envoy.filters.http.gzip") {
		return false
	}
	if config == nil {
		config = object{}
	}
	maps.Copy(config, config.object("compressor")) // later files have these fields there
	config.remove("compressor")
	library := keys{"@type": typePrefix + "envoy.extensions.compression.gzip.compressor.v3.Gzip"}
	for _, name := range []string{"chunk_size", "compression_level", "compression_strategy", "memory_level", "window_bits"} {
		if v, ok := config.take(name); ok {
			if text, isText := v.(string); isText && gzipValues[name][strings.ToUpper(text)] != "" {
				v = gzipValues[name][strings.ToUpper(text)]
			}
			library[name] = v
		}
	}
	config["@type"] = typePrefix + "envoy.extensions.filters.http.compressor.v3.Compressor"
	config["compressor_library"] = keys{"name": "gzip", "typed_config": library}
	o.remove("config")
	o.remove("typed_config")
	o["name"], o["typed_config"] = "envoy.filters.http.compressor", keys(config)
	return true
}
