package client

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
)

// snapshotLimit bounds one attempt at a backup or a restore.
const snapshotLimit = time.Hour

// BackupFile is the destination of a backup. *os.File implements it.
type BackupFile interface {
	io.WriteSeeker
	Truncate(size int64) error
}

// Backup describes a backup.
type Backup struct {
	Cluster string `json:"cluster"`
	Epoch   string `json:"epoch"`
	Index   uint64 `json:"index"`
	Term    uint64 `json:"term"`
	// SHA256 is the checksum in hexadecimal, and Bytes is the size.
	SHA256 string `json:"sha256"`
	Bytes  int64  `json:"bytes"`
	// Stale means that the node was cut off or behind, so the backup may lack recent changes.
	Stale bool `json:"stale,omitempty"`
}

// Backup writes a consistent snapshot of the entire state, at log index minIndex or later, to a
// file and verifies its checksum.
func (c *Client) Backup(ctx context.Context, minIndex uint64, to BackupFile) (*Backup, error) {
	query := queryOf("min_index", number(minIndex))
	d := &download{to: to}
	err := c.do(ctx, &request{method: http.MethodGet, path: pathOf("cluster", "snapshot"), query: query, long: snapshotLimit}, d)
	return orNil(&d.is, err)
}

// RestoreOptions holds the options for [Client.Restore].
type RestoreOptions struct {
	// FromCluster is the ID of the cluster that created the backup, if it is a different cluster.
	FromCluster string
	// DryRun only verifies the backup.
	DryRun bool
	// Force accepts a backup that is not signed by any of the cluster's keys.
	Force bool
}

// Restore restores the cluster from a backup. It calls open once per attempt.
func (c *Client) Restore(ctx context.Context, open func() (io.ReadCloser, error), o RestoreOptions) (*wire.Restored, error) {
	query := queryOf("from_cluster", o.FromCluster, "dry_run", flag(o.DryRun), "force", flag(o.Force))
	var out wire.Restored
	err := c.do(ctx, &request{
		method: http.MethodPut, path: pathOf("cluster", "snapshot"), query: query, key: newKey(), long: snapshotLimit, upload: open,
	}, &out)
	return orNil(&out, err)
}

// download receives a backup, in one attempt.
type download struct {
	to BackupFile
	is Backup
}

func (d *download) take(server string, answer *http.Response) error {
	if err := d.to.Truncate(0); err != nil {
		return fmt.Errorf("prepare the backup file: %w", err)
	}
	if _, err := d.to.Seek(0, io.SeekStart); err != nil {
		return fmt.Errorf("prepare the backup file: %w", err)
	}
	h := sha256.New()
	n, err := io.Copy(io.MultiWriter(d.to, h), answer.Body)
	if err != nil {
		return fmt.Errorf("fetch the backup from %s: %w", server, err)
	}
	sum := h.Sum(nil)
	if want, got := answer.Header.Get(wire.HeaderDigest), "sha-256=:"+base64.StdEncoding.EncodeToString(sum)+":"; got != want {
		return fmt.Errorf("the backup from %s is corrupt: its digest is %s, expected %s", server, got, want)
	}
	d.is = Backup{
		Cluster: answer.Header.Get(wire.HeaderCluster), Epoch: answer.Header.Get(wire.HeaderEpoch),
		SHA256: hex.EncodeToString(sum), Bytes: n, Stale: answer.Header.Get(wire.HeaderStale) != "",
	}
	d.is.Index, _ = strconv.ParseUint(answer.Header.Get(wire.HeaderIndex), 10, 64) // every answer has both
	d.is.Term, _ = strconv.ParseUint(answer.Header.Get(wire.HeaderTerm), 10, 64)
	return nil
}
