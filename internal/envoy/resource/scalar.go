package resource

import (
	"encoding/base64"
	"math"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// wellKnown describes the JSON form of a message if it is special; otherwise it returns "".
func wellKnown(md protoreflect.MessageDescriptor) string {
	if md.FullName().Parent() != "google.protobuf" {
		return ""
	}
	return wellKnownNames[md.Name()]
}

var wellKnownNames = map[protoreflect.Name]string{
	"Any": "an object with @type", "Struct": "an object", "ListValue": "an array", "Value": "any value",
	"Duration": `a duration like "1.5s"`, "Timestamp": `a time like "2006-01-02T15:04:05Z"`, "FieldMask": `a list like "a,b.c"`,
	"BoolValue": "a boolean", "StringValue": "a string", "BytesValue": "base64",
	"Int32Value": "an integer", "Int64Value": "an integer", "UInt32Value": "an unsigned integer", "UInt64Value": "an unsigned integer",
	"FloatValue": "a number", "DoubleValue": "a number",
}

// short reads a message with a special JSON form that is not an object.
func (r *reader) short(m protoreflect.Message, v value) bool {
	switch m.Descriptor().Name() {
	case "Any", "Struct", "ListValue", "Value":
		return false
	case "Duration", "Timestamp", "FieldMask":
		return v.kind() == '"' && protojson.Unmarshal(v.raw(), m.Interface()) == nil
	}
	f := m.Descriptor().Fields().ByNumber(1) // of a wrapper
	value, ok := scalar(f, v)
	if ok {
		m.Set(f, value)
	}
	return ok
}

// scalar reads a value for a field that is not a message.
func scalar(f protoreflect.FieldDescriptor, v value) (out protoreflect.Value, ok bool) {
	text, isText := v.text()
	switch f.Kind() {
	case protoreflect.StringKind:
		return protoreflect.ValueOfString(text), isText
	case protoreflect.BytesKind:
		raw, ok := fromBase64(text)
		return protoreflect.ValueOfBytes(raw), ok && isText
	case protoreflect.BoolKind:
		if !isText {
			return protoreflect.ValueOfBool(v.kind() == 't'), v.kind() == 't' || v.kind() == 'f'
		}
		is, ok := boolean(text)
		return protoreflect.ValueOfBool(is), ok
	case protoreflect.EnumKind:
		if n, ok := enumNumber(f.Enum(), text); ok || v.kind() == 'n' {
			return protoreflect.ValueOfEnum(n), ok || takesNull(f)
		}
	}
	if !isText {
		if text = string(v.raw()); text[0] != '-' && (text[0] < '0' || text[0] > '9') {
			return out, false
		}
	}
	return number(f, text)
}

// mapKey reads the key of a map's entry.
func mapKey(f protoreflect.FieldDescriptor, key string) (protoreflect.MapKey, bool) {
	if f.Kind() == protoreflect.StringKind {
		return protoreflect.ValueOfString(key).MapKey(), true
	}
	if f.Kind() == protoreflect.BoolKind {
		is, ok := boolean(key)
		return protoreflect.ValueOfBool(is).MapKey(), ok
	}
	value, ok := number(f, key)
	return value.MapKey(), ok
}

// boolean reads the strings that Envoy accepts for true and false.
func boolean(text string) (value, ok bool) {
	switch strings.ToLower(text) {
	case "true", "t", "yes", "y", "1":
		return true, true
	case "false", "f", "no", "n", "0":
		return false, true
	}
	return false, false
}

// fromBase64 reads base64 in either alphabet, with or without padding, as protojson does.
func fromBase64(text string) ([]byte, bool) {
	encoding := base64.StdEncoding
	if strings.ContainsAny(text, "-_") {
		encoding = base64.URLEncoding
	}
	if len(text)%4 != 0 {
		encoding = encoding.WithPadding(base64.NoPadding)
	}
	raw, err := encoding.DecodeString(text)
	return raw, err == nil
}

// enumNumber finds a value by its name, in any case.
func enumNumber(ed protoreflect.EnumDescriptor, name string) (protoreflect.EnumNumber, bool) {
	if v := ed.Values().ByName(protoreflect.Name(name)); v != nil {
		return v.Number(), true
	}
	for i := range ed.Values().Len() {
		if v := ed.Values().Get(i); strings.EqualFold(string(v.Name()), name) {
			return v.Number(), true
		}
	}
	return 0, false
}

// number reads the text of a number.
func number(f protoreflect.FieldDescriptor, text string) (out protoreflect.Value, ok bool) {
	switch f.Kind() {
	case protoreflect.EnumKind:
		n, ok := integer(strings.TrimSpace(text), 32)
		return protoreflect.ValueOfEnum(protoreflect.EnumNumber(n)), ok
	case protoreflect.Int32Kind, protoreflect.Sint32Kind, protoreflect.Sfixed32Kind:
		n, ok := integer(text, 32)
		return protoreflect.ValueOfInt32(int32(n)), ok
	case protoreflect.Int64Kind, protoreflect.Sint64Kind, protoreflect.Sfixed64Kind:
		n, ok := integer(text, 64)
		return protoreflect.ValueOfInt64(n), ok
	case protoreflect.Uint32Kind, protoreflect.Fixed32Kind:
		n, ok := unsigned(text)
		return protoreflect.ValueOfUint32(uint32(n)), ok && n <= math.MaxUint32
	case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		n, ok := unsigned(text)
		return protoreflect.ValueOfUint64(n), ok
	case protoreflect.FloatKind:
		x, ok := float(strings.TrimSpace(text))
		return protoreflect.ValueOfFloat32(float32(x)), ok && (math.IsInf(x, 0) || !math.IsInf(float64(float32(x)), 0))
	case protoreflect.DoubleKind:
		x, ok := float(strings.TrimSpace(text))
		return protoreflect.ValueOfFloat64(x), ok
	}
	return out, false
}

// Whole numbers may have a fraction or an exponent if a float64 can hold them exactly.
const maxExact = 1 << 53

func integer(text string, bits int) (int64, bool) {
	n, err := strconv.ParseInt(text, 10, bits)
	if err == nil {
		return n, true
	}
	x, ok := float(text)
	n = int64(min(max(x, -maxExact), maxExact))
	return n, ok && float64(n) == x && (bits == 64 || n == int64(int32(n)))
}

func unsigned(text string) (uint64, bool) {
	if n, err := strconv.ParseUint(strings.TrimPrefix(text, "+"), 10, 64); err == nil {
		return n, true
	}
	x, ok := float(text)
	n := uint64(min(max(x, 0), maxExact))
	return n, ok && float64(n) == x
}

// float reads a number, decimal or hexadecimal.
func float(text string) (float64, bool) {
	digits := strings.ToLower(strings.TrimLeft(text, "+-"))
	if strings.HasPrefix(digits, "0x") && !strings.Contains(digits, "p") {
		text += "p0" // Go needs an exponent
	}
	x, err := strconv.ParseFloat(text, 64)
	return x, err == nil && !strings.Contains(text, "_")
}

// kindName returns the kind of value that a field needs.
func kindName(f protoreflect.FieldDescriptor) string {
	if f.Enum() == nil {
		return f.Kind().String()
	}
	names := make([]string, min(f.Enum().Values().Len(), 8))
	for i := range names {
		names[i] = string(f.Enum().Values().Get(i).Name())
	}
	return string(f.Enum().Name()) + " (" + strings.Join(names, ", ") + ")"
}
