package api

import (
	"context"
	"io"
	"time"

	"geomq/geo"
	"geomq/geo/saved"
)

// SavedQuery selects data for a backup. An empty Node means any node of Region.
type SavedQuery struct {
	Region geo.Region
	Node   string
	// Team and Stream identify a stream. Range selects its messages.
	Team, Stream string
	Range        geo.Range
}

// DescribeBackup describes the data that the node can back up.
type DescribeBackup func(context.Context) (saved.Region, error)

// DescribeStream returns a stream's current metadata for a backup. It wraps ErrNotFound if the stream is not on this node.
type DescribeStream func(ctx context.Context, team, stream string) (saved.Stream, error)

// ExportMessages writes a range of messages in the format of package export.
type ExportMessages func(ctx context.Context, q SavedQuery, to io.Writer) error

// BackupTimeout limits how long a node may take to return backup metadata.
const BackupTimeout = time.Minute

// BackupDoneRequest records that a backup of Region is complete, for monitoring.
type BackupDoneRequest struct {
	Region geo.Region `json:"region"`
	ID     string     `json:"id"`
}

// Verb implements Operation.
func (BackupDoneRequest) Verb() string { return "backup done" }

// Dry implements Operation.
func (BackupDoneRequest) Dry() bool { return false }

// In implements Operation.
func (r BackupDoneRequest) In() (geo.Region, error) { return r.Region, checkRegion(r.Region) }
