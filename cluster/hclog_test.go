package cluster

import (
	"log/slog"
	"strings"
	"testing"
)

func TestRaftLogHasNoDuplicateKeys(t *testing.T) {
	for _, name := range []string{slog.TimeKey, slog.LevelKey, slog.MessageKey, slog.SourceKey} {
		var out strings.Builder
		log := slog.New(slog.NewJSONHandler(&out, &slog.HandlerOptions{AddSource: true}))
		newRaftLog(log).Warn("failed to contact", "server-id", "n2", name, "2s")
		line := out.String()
		if strings.Count(line, `"`+name+`":`) != 1 || !strings.Contains(line, `"server_id":"n2","raft_`+name+`":"2s"`) {
			t.Errorf("with the key %s: %s", name, line)
		}
	}
}
