//go:build full

package files_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func TestChartScalesReadReplicas(t *testing.T) {
	const name = "envoy-control-postgresql-read"
	if render(t, helmCases+"everything.yaml")["HorizontalPodAutoscaler/"+name] != nil {
		t.Error("the autoscaler is on by default")
	}
	all := render(t, helmCases+"read-autoscaler.yaml")
	hpa := only[autoscalingv2.HorizontalPodAutoscaler](t, all, "HorizontalPodAutoscaler/"+name).Spec
	if hpa.ScaleTargetRef.Name != name || *hpa.MinReplicas != 2 || hpa.MaxReplicas != 5 {
		t.Errorf("the autoscaler has %d to %d of %+v", *hpa.MinReplicas, hpa.MaxReplicas, hpa.ScaleTargetRef)
	}
	set := only[appsv1.StatefulSet](t, all, "StatefulSet/"+name).Spec
	if set.Replicas != nil || set.PersistentVolumeClaimRetentionPolicy.WhenScaled != "Delete" {
		t.Errorf("replicas: %v, volumes: %+v", set.Replicas, set.PersistentVolumeClaimRetentionPolicy)
	}
	probe := set.Template.Spec.Containers[0].ReadinessProbe.Exec.Command
	scripts := only[corev1.ConfigMap](t, all, "ConfigMap/envoy-control-postgresql-scripts").Data
	if !slices.Contains(probe, "/scripts/ready.sh") || scripts["ready.sh"] == "" {
		t.Errorf("the readiness probe %v does not run the script", probe)
	}
	if only[appsv1.StatefulSet](t, all, "StatefulSet/envoy-control-postgresql").Spec.PersistentVolumeClaimRetentionPolicy != nil {
		t.Error("the primary's volume can be deleted")
	}
	var adapter struct {
		Rules []struct{ Name struct{ As string } }
	}
	rules := only[corev1.ConfigMap](t, all, "ConfigMap/envoy-control-adapter-rules").Data["config.yaml"]
	if err := yaml.Unmarshal([]byte(rules), &adapter); err != nil {
		t.Fatal(err)
	}
	if metric := hpa.Metrics[0].Object.Metric.Name; adapter.Rules[len(adapter.Rules)-1].Name.As != metric {
		t.Errorf("no rule provides %s", metric)
	}
}

func TestChartReplicaIsReadyOnceCaughtUp(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	programs, err := local.FindDebian(t.Context(), "postgres", "postgresql")
	must(err)
	dir := t.TempDir()
	start := func(name, follow string) *launch.Postgres {
		server, err := launch.StartPostgres(t.Context(), launch.PostgresOptions{Dir: filepath.Join(dir, name), Follow: follow, NoSync: true})
		must(err)
		t.Cleanup(func() {
			server.Kill()
			must(os.RemoveAll(server.Dir))
		})
		return server
	}
	execute := func(server *launch.Postgres, sql string) {
		conn, err := pgx.Connect(t.Context(), server.URL)
		must(err)
		_, err = conn.Exec(t.Context(), sql)
		must(err)
		must(conn.Close(t.Context()))
	}
	primary := start("primary", "")
	execute(primary, "CREATE ROLE replicator REPLICATION LOGIN PASSWORD 'test'")
	must(primary.Stop(t.Context()))
	must(launch.CopyPostgres(t.Context(), primary, filepath.Join(dir, "replica")))
	primary = start("primary", "")
	replica := start("replica", primary.URL)
	probe := func() error {
		cmd := exec.Command("sh", "helm/envoy-control/files/postgresql/ready.sh")
		cmd.Env = []string{
			"PATH=" + filepath.Dir(programs) + ":" + os.Getenv("PATH"), "PGDATA=" + filepath.Join(dir, "pgdata"), "PGPASSWORD=test",
			fmt.Sprint("PGPORT=", replica.Port), fmt.Sprint("PRIMARY=127.0.0.1 port=", primary.Port),
		}
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	}

	execute(replica, "SELECT pg_wal_replay_pause()")
	execute(primary, "CREATE TABLE news (n int); CHECKPOINT")
	testkit.Until(t, "the probe reports the lag", func() bool {
		err := probe()
		if err == nil {
			t.Fatal("a replica that lags is ready")
		}
		return strings.Contains(err.Error(), "not yet replayed")
	})
	execute(replica, "SELECT pg_wal_replay_resume()")
	testkit.Eventually(t, "the replica is ready", probe)
	must(primary.Stop(t.Context()))
	testkit.Eventually(t, "the replica is ready without its primary", probe)
	must(replica.Stop(t.Context()))
	if probe() == nil {
		t.Error("a stopped replica is ready")
	}
}
