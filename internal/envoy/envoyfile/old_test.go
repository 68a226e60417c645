package envoyfile

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	_ "github.com/org/envoy-control-plane/internal/envoy/resource/types" // registers all types
)

// TestTablesMatchDefinitions checks the tables against Envoy's message definitions: the walk reaches
// each message, its old fields are gone or deprecated, and their replacements exist.
func TestTablesMatchDefinitions(t *testing.T) {
	reached := slices.Concat(slices.Collect(maps.Values(submessages)), slices.Collect(maps.Values(successors)))
	fieldsOf := func(message string) protoreflect.FieldDescriptors {
		mt, err := protoregistry.GlobalTypes.FindMessageByName(protoreflect.FullName(message))
		if err != nil || !slices.Contains(reached, message) {
			t.Fatalf("%s is unknown or never reached: %v", message, err)
		}
		return mt.Descriptor().Fields()
	}
	for message, fields := range oldFields {
		for name, field := range fields {
			now, _, _ := strings.Cut(field.now, ".")
			old := fieldsOf(message).ByTextName(name)
			if old != nil && !old.Options().(*descriptorpb.FieldOptions).GetDeprecated() ||
				now != "" && fieldsOf(message).ByTextName(now) == nil {
				t.Errorf("%s: %q, now %q", message, name, field.now)
			}
		}
	}
	for message, fields := range retiredFields {
		for name := range fields {
			if fieldsOf(message).ByTextName(name) != nil {
				t.Errorf("%s still has %s", message, name)
			}
		}
	}
	for message, values := range oldValues {
		if fieldsOf(message).ByTextName(values[0].field) == nil {
			t.Errorf("%s has no %s", message, values[0].field)
		}
	}
	for message, service := range services {
		fields := fieldsOf(message)
		if service.holder != "" {
			fields = fields.ByTextName(service.holder).Message().Fields()
		}
		if fields.ByTextName(transportField) == nil {
			t.Errorf("%s has no %s", message, transportField)
		}
	}
}
