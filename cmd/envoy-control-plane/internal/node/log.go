package node

import (
	"context"
	"io"
	"log/slog"
	"slices"
	"strconv"

	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
)

// newLogger writes to w in the configured format and level.
func newLogger(c *config.Config, w io.Writer) *slog.Logger {
	var level slog.Level
	_ = level.UnmarshalText([]byte(c.LogLevel)) // checked with the rest of the configuration
	options := &slog.HandlerOptions{Level: level}
	var handler slog.Handler = slog.NewJSONHandler(w, options)
	if c.LogFormat == "text" {
		handler = slog.NewTextHandler(w, options)
	}
	builtIn := []string{slog.TimeKey, slog.LevelKey, slog.MessageKey}
	return slog.New(uniqueKeys{Handler: handler, taken: builtIn}).With("node", c.NodeID)
}

// uniqueKeys is a handler that numbers repeated keys, as in node_2. Log parsers reject a line with
// a duplicate key or keep only one value, and a caller cannot see which keys its logger has.
type uniqueKeys struct {
	slog.Handler

	// taken has the keys that every line has in the current group. It is never modified.
	taken []string
}

// Handle implements slog.Handler.
func (h uniqueKeys) Handle(ctx context.Context, r slog.Record) error {
	attrs, _ := renameRepeated(slices.Collect(r.Attrs), slices.Clip(h.taken))
	renamed := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	renamed.AddAttrs(attrs...)
	return h.Handler.Handle(ctx, renamed)
}

// WithAttrs implements slog.Handler.
func (h uniqueKeys) WithAttrs(attrs []slog.Attr) slog.Handler {
	attrs, taken := renameRepeated(attrs, slices.Clip(h.taken))
	return uniqueKeys{Handler: h.Handler.WithAttrs(attrs), taken: taken}
}

// WithGroup implements slog.Handler.
func (h uniqueKeys) WithGroup(name string) slog.Handler {
	return uniqueKeys{Handler: h.Handler.WithGroup(unusedKey(name, h.taken))}
}

// renameRepeated returns a copy of attrs with keys that are not taken, and appends those to taken.
func renameRepeated(attrs []slog.Attr, taken []string) ([]slog.Attr, []string) {
	renamed := make([]slog.Attr, 0, len(attrs))
	for _, a := range attrs {
		a.Value = a.Value.Resolve()
		isGroup := a.Value.Kind() == slog.KindGroup
		var members []slog.Attr
		if isGroup && a.Key == "" { // its members are written without a group
			members, taken = renameRepeated(a.Value.Group(), taken)
			renamed = append(renamed, members...)
			continue
		}
		if isGroup {
			members, _ = renameRepeated(a.Value.Group(), nil)
			a.Value = slog.GroupValue(members...)
		}
		a.Key = unusedKey(a.Key, taken)
		taken = append(taken, a.Key)
		renamed = append(renamed, a)
	}
	return renamed, taken
}

// unusedKey returns key, with a number if it is taken.
func unusedKey(key string, taken []string) string {
	candidate := key
	for n := 2; slices.Contains(taken, candidate); n++ {
		candidate = key + "_" + strconv.Itoa(n)
	}
	return candidate
}
