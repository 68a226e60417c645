package fsm_test

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// isResetByPut reports whether a PUT that omits a setting resets it. Released clients rely on that
// for these two. Never add another: older clients cannot send it, so they would erase it.
func isResetByPut(field protoreflect.FieldDescriptor) bool {
	return field.Name() == "revision_history_limit" || field.Name() == "strategy"
}

// The fields come from the schema, so a new setting is tested as soon as it exists.
func TestOmittedSettingsAreKept(t *testing.T) {
	t.Parallel()
	for _, field := range settingFields() {
		t.Run(string(field.Name()), func(t *testing.T) {
			t.Parallel()
			m := newMachine(t)
			m.ok(putFleet("default", "edge"))
			stored := func() protoreflect.Message {
				f, _ := m.state.Fleet("default", "edge")
				return f.GetSettings().ProtoReflect()
			}
			settings := &fsmpb.FleetSettings{}
			setExample(t, settings, field)
			want := settings.ProtoReflect().Get(field)
			isStored := func() bool { return stored().Get(field).Equal(want) }

			m.ok(writeSettings(settings, &fsmpb.KeepFleet{}))
			if !isStored() {
				t.Fatal("a PATCH does not store the setting; copy it in withModes")
			}
			m.ok(writeSettings(nil, &fsmpb.KeepFleet{RevisionHistoryLimit: true, Strategy: true}))
			if !isStored() {
				t.Fatal("a PATCH of other fields erases the setting; keep it in withModes")
			}
			m.ok(writeSettings(nil, nil))
			switch {
			case isResetByPut(field) && stored().Has(field):
				t.Error("a PUT without the setting no longer resets it")
			case !isResetByPut(field) && !isStored():
				t.Error("an older client's PUT erases the setting; keep it in withModes, not in keep")
			}
		})
	}
}

// An older node drops a setting that it does not know, so its state would differ from its peers'.
func TestSettingsNeedTheirLevels(t *testing.T) {
	t.Parallel()
	all := &fsmpb.FleetSettings{}
	previous := uint32(0)
	for _, field := range settingFields() {
		alone := &fsmpb.FleetSettings{}
		setExample(t, alone, field)
		setExample(t, all, field)
		level := fsm.RequiredLevel(writeSettings(alone, nil))
		if level < previous || level > fsm.SupportedLevel {
			t.Fatalf("%s needs level %d, want one from %d to SupportedLevel; add it to fleetKnownFrom", field.Name(), level, previous)
		}
		if together := fsm.RequiredLevel(writeSettings(all, nil)); together != level {
			t.Fatalf("%s needs level %d, but %d beside older settings; make it the first case of fleetKnownFrom",
				field.Name(), level, together)
		}
		previous = level
	}
}

// settingFields returns the fields of a fleet's settings, oldest first.
func settingFields() []protoreflect.FieldDescriptor {
	fields := (&fsmpb.FleetSettings{}).ProtoReflect().Descriptor().Fields()
	all := make([]protoreflect.FieldDescriptor, fields.Len())
	for i := range all {
		all[i] = fields.Get(i)
	}
	slices.SortFunc(all, func(a, b protoreflect.FieldDescriptor) int { return int(a.Number() - b.Number()) })
	return all
}

// setExample gives a setting a valid value that is not its default.
func setExample(t *testing.T, s *fsmpb.FleetSettings, field protoreflect.FieldDescriptor) {
	t.Helper()
	if field.Name() == "strategy" {
		s.Strategy = fsm.Preset("canary")
		return
	}
	examples := map[protoreflect.Kind]any{
		protoreflect.BoolKind: true, protoreflect.StringKind: "example", protoreflect.DoubleKind: 7.0,
		protoreflect.Int32Kind: int32(7), protoreflect.Int64Kind: int64(7),
		protoreflect.Uint32Kind: uint32(7), protoreflect.Uint64Kind: uint64(7),
	}
	if enum := field.Enum(); enum != nil {
		examples[protoreflect.EnumKind] = enum.Values().Get(enum.Values().Len() - 1).Number()
	}
	example, ok := examples[field.Kind()]
	if !ok || field.IsList() {
		t.Fatalf("add a value for %s to setExample", field.Name())
	}
	s.ProtoReflect().Set(field, protoreflect.ValueOf(example))
}

// writeSettings returns the command for a PATCH of the fleet edge, or for a PUT if keep is nil.
func writeSettings(s *fsmpb.FleetSettings, keep *fsmpb.KeepFleet) *fsmpb.Command {
	c := putFleet("default", "edge")
	c.GetPutFleet().Settings = proto.CloneOf(s)
	c.GetPutFleet().Keep = keep
	return c
}
