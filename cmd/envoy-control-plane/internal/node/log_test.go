package node

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
)

func TestNoLogLineHasADuplicateKey(t *testing.T) {
	for want, write := range map[string]func(*slog.Logger){
		`"node":"cp-0","a":1,"b":2}`: func(l *slog.Logger) { l.Info("text", "a", 1, "b", 2) },
		`"node":"cp-0","level_2":1,"time_2":2,"msg_2":3}`: func(l *slog.Logger) {
			l.Info("text", "level", 1, "time", 2, "msg", 3)
		},
		`"node":"cp-0","node_2":"cp-1"}`:       func(l *slog.Logger) { l.Info("text", "node", "cp-1") },
		`"node":"cp-0","a":1,"a_2":2,"a_3":3}`: func(l *slog.Logger) { l.With("a", 1).With("a", 2).Info("text", "a", 3) },
		`"node":"cp-0","g":{"node":1,"node_2":2}}`: func(l *slog.Logger) {
			l.WithGroup("g").Info("text", "node", 1, "node", 2)
		},
		`"node":"cp-0","node_2":1,"g":{"a":2,"a_2":3}}`: func(l *slog.Logger) {
			l.Info("text", slog.Group("", "node", 1), slog.Group("g", "a", 2, "a", 3))
		},
	} {
		var out bytes.Buffer
		log := newLogger(&config.Config{NodeID: "cp-0", LogLevel: "info"}, &out)
		log.With("a", 0).Debug("another logger's keys are not taken")
		write(log)
		write(log)
		if got := out.String(); strings.Count(got, `"level":"INFO","msg":"text",`+want+"\n") != 2 {
			t.Errorf("got\n%swant two lines that end with %s", got, want)
		}
	}
}
