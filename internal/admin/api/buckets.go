package api

import (
	"cmp"
	"fmt"

	"geomq/geo"
)

// BucketState describes a bucket's availability in one region.
type BucketState string

const (
	// BucketOpen can be read and written.
	BucketOpen BucketState = "open"
	// BucketReadOnly can only be read, because its home region is unreachable or rejects writes.
	BucketReadOnly BucketState = "read-only"
	// BucketWaiting does not exist in the region yet.
	BucketWaiting BucketState = "waiting"
)

// Bucket is a KV bucket that is replicated to all regions.
type Bucket struct {
	Name geo.Bucket `json:"name"`
	// Home is the region that orders all writes.
	Home geo.Region `json:"home"`
	// History is the number of revisions kept per key.
	History int `json:"history"`
	// Log is the stream that the home region writes.
	Log string `json:"log"`
	// Copies has one element for each region that responded.
	Copies []BucketCopy `json:"copies"`
}

// BucketCopy is one region's copy of a bucket.
type BucketCopy struct {
	Region geo.Region  `json:"region"`
	State  BucketState `json:"state"`
	// Revision is the latest revision and Revisions is the number stored.
	Revision  uint64 `json:"revision"`
	Revisions uint64 `json:"revisions"`
	Bytes     uint64 `json:"bytes"`
	// Problem describes what is wrong with the copy, if anything.
	Problem string `json:"problem,omitempty"`
}

// CreateBucketRequest creates a KV bucket in all regions. It runs in Home.
type CreateBucketRequest struct {
	Bucket  geo.Bucket `json:"bucket"`
	Home    geo.Region `json:"home"`
	History int        `json:"history"`
	DryRun  bool       `json:"dry_run,omitempty"`
}

// DeleteBucketRequest deletes a bucket and its contents in all regions.
type DeleteBucketRequest struct {
	Bucket geo.Bucket `json:"bucket"`
	Reason string     `json:"reason,omitempty"`
	DryRun bool       `json:"dry_run,omitempty"`
}

// MoveBucketRequest makes Home the bucket's home region. It runs in Home.
type MoveBucketRequest struct {
	Bucket geo.Bucket `json:"bucket"`
	Home   geo.Region `json:"home"`
	// Lost declares that the current home region is lost.
	Lost   bool   `json:"lost,omitempty"`
	Reason string `json:"reason,omitempty"`
	DryRun bool   `json:"dry_run,omitempty"`
}

// Verb implements Operation.
func (MoveBucketRequest) Verb() string { return "bucket move" }

// Dry implements Operation.
func (r MoveBucketRequest) Dry() bool { return r.DryRun }

// In implements Operation. It returns the new home region.
func (r MoveBucketRequest) In() (geo.Region, error) {
	return r.Home, cmp.Or(checkBucket(r.Bucket), checkRegion(r.Home))
}

// maxHistory is JetStream's limit for KV buckets.
const maxHistory = 64

// Verb implements Operation.
func (CreateBucketRequest) Verb() string { return "bucket create" }

// Verb implements Operation.
func (DeleteBucketRequest) Verb() string { return "bucket delete" }

// Dry implements Operation.
func (r CreateBucketRequest) Dry() bool { return r.DryRun }

// Dry implements Operation.
func (r DeleteBucketRequest) Dry() bool { return r.DryRun }

// In implements Operation. It returns the bucket's home region.
func (r CreateBucketRequest) In() (geo.Region, error) {
	var err error
	if r.History < 1 || r.History > maxHistory {
		err = fmt.Errorf("%w: a bucket keeps 1 to %d revisions of a key", ErrBadRequest, maxHistory)
	}
	return r.Home, cmp.Or(checkBucket(r.Bucket), checkRegion(r.Home), err)
}

// In implements Operation. Any region can run the operation.
func (r DeleteBucketRequest) In() (geo.Region, error) { return "", checkBucket(r.Bucket) }

func checkBucket(b geo.Bucket) error {
	if _, err := geo.ParseBucket(string(b)); err != nil {
		return fmt.Errorf("%w: %w", ErrBadRequest, err)
	}
	return nil
}
