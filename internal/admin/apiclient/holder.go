package apiclient

import (
	"context"
	"fmt"
	"net/url"
	"slices"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/mirror/verify"
)

// Holder returns the node's region as a verify.Holder. Its errors wrap ErrNotFound if the region does not hold the log,
// ErrNotReady if that is not known yet, and ErrForeign if the node is in another region.
func (c *Client) Holder(region geo.Region) verify.Holder { return holder{client: c, region: region} }

type holder struct {
	client *Client
	region geo.Region
}

// Region implements verify.Holder.
func (h holder) Region() geo.Region { return h.region }

// Extent implements verify.Holder.
func (h holder) Extent(ctx context.Context, log geo.CommitLog) (geo.Extent, error) {
	l, err := h.find(ctx, log)
	return geo.Extent{First: l.First, Last: l.Last, Entries: l.Entries, Bytes: l.Bytes, LastTime: l.LastTime, Epochs: l.Epochs}, err
}

// Digests implements verify.Holder. The node recomputes the digests.
func (h holder) Digests(ctx context.Context, log geo.CommitLog, r geo.Range, step uint64, yield func(verify.Stretch) error) error {
	return h.digests(ctx, log, api.DigestQuery{Range: r, Step: step}, yield)
}

// QuickDigests implements verify.QuickHolder.
func (h holder) QuickDigests(ctx context.Context, log geo.CommitLog, r geo.Range, yield func(verify.Stretch) error) error {
	return h.digests(ctx, log, api.DigestQuery{Range: r, Step: geo.BlockSize, Quick: true}, yield)
}

func (h holder) digests(ctx context.Context, log geo.CommitLog, q api.DigestQuery, yield func(verify.Stretch) error) error {
	l, err := h.find(ctx, log) // an origin may store the log under another stream name
	if err != nil {
		return err
	}
	q.Stream = l.Stream
	return h.client.Digests(ctx, q, yield)
}

func (h holder) find(ctx context.Context, log geo.CommitLog) (api.Log, error) {
	status, err := h.client.status(ctx, url.Values{"scope": {string(api.ScopeLocal)}, "stream": {log.Stream()}})
	if err != nil {
		return api.Log{}, err
	}
	if status.Region != h.region {
		return api.Log{}, &ForeignError{URL: h.client.URL(), Reason: fmt.Sprintf("it is in %s, not in %s", status.Region, h.region)}
	}
	for _, l := range slices.Concat(status.Logs, status.Retired) {
		same := l.Stream == log.Stream() && l.Region == h.region
		switch {
		case !same:
		case l.State == api.LogConflict:
			return api.Log{}, fmt.Errorf("%w: in %s, the stream %s is not this log: %s", api.ErrNotFound, h.region, l.Stream, l.Problem)
		case l.State == api.LogWaiting && l.Problem == "": // not a fault: it is waiting for the other regions
			return api.Log{}, fmt.Errorf("%w: %s has no copy of %s yet; it creates one when a region that has the log responds", api.ErrNotReady, h.region, l.Stream)
		case l.State == api.LogWaiting:
			return api.Log{}, fmt.Errorf("%w: %s waits for %s: %s", api.ErrNotReady, h.region, l.Stream, l.Problem)
		default:
			return l, nil
		}
	}
	return api.Log{}, fmt.Errorf("%w: %s does not hold %s", api.ErrNotFound, h.region, log)
}
