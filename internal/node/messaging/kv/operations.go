package kv

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/node/service/lifecycle"
)

// CreateBucket handles an api.CreateBucketRequest.
func (mgr *Manager) CreateBucket(ctx context.Context, op api.CreateBucketRequest, report api.Report) (api.Outcome, error) {
	if err := mgr.PrepareToDefine(ctx); err != nil {
		return api.Outcome{}, err
	}
	s := lifecycle.NewSteps(report, op.DryRun)
	known, is := mgr.Of(op.Bucket)
	d := Definition{Bucket: op.Bucket, Number: known.Number + 1, Home: op.Home, History: op.History, Floor: known.Floor}
	switch {
	case is && !known.Deleted && (known.Home != op.Home || known.History != op.History):
		return api.Outcome{}, fmt.Errorf("%w: bucket %s already exists, with home %s and history %d", api.ErrRefused, known.Bucket, known.Home, known.History)
	case is && !known.Deleted:
		d = known // resume an interrupted operation
	default:
		if err := mgr.checkCreate(ctx, d); err != nil {
			return api.Outcome{}, err
		}
		if err := mgr.checkTeamBuckets(ctx, d.Bucket); err != nil {
			return api.Outcome{}, err
		}
		if d.Floor > 0 && !op.DryRun {
			if err := mgr.createAfterFloor(ctx, d); err != nil {
				return api.Outcome{}, err
			}
		}
	}
	text := fmt.Sprintf("bucket %s is available in every region, with home %s", d.Bucket, d.Home)
	err := mgr.record(ctx, s, d, text)
	if err == nil {
		err = mgr.awaitAvailable(ctx, s, d)
	}
	if op.DryRun {
		text = fmt.Sprintf("bucket %s would be available in every region, with home %s", d.Bucket, d.Home)
	}
	return api.Outcome{Text: text + ". NATS clients use the same name in all regions"}, err
}

// createAfterFloor creates the empty log of a bucket whose name was used before.
func (mgr *Manager) createAfterFloor(ctx context.Context, d Definition) error {
	log, err := mgr.Node.Create(ctx, mgr.logOf(d), d.Log(), geo.Extent{First: d.Floor + 1, Last: d.Floor, Epochs: geo.FirstEpochs()})
	if err == nil {
		err = log.Flush(ctx)
	}
	if err != nil {
		return err
	}
	return mgr.Node.Settle(d.Log(), d.Floor)
}

// floor returns an offset above the bucket's revisions. The margin covers puts that the home accepts before it
// learns of the deletion, which may take arbitrarily long if it does not respond now.
func (mgr *Manager) floor(ctx context.Context, d Definition) geo.Offset {
	last := max(d.Floor, d.minOffset())
	margin := geo.GrowthBound(math.MaxInt64)
	if log := mgr.Workers.Find(d.Log()); log != nil {
		reply, failed := log.QueryAll(ctx, log.OtherRegions())
		for _, there := range reply {
			last = max(last, there.Extent.Last)
		}
		last = max(last, localEnd(ctx, log))
		if failed[d.Home] == nil {
			margin = checkpoint.Margin
		}
	}
	return last + margin
}

// checkCreate returns an error if the bucket cannot be created.
func (mgr *Manager) checkCreate(ctx context.Context, d Definition) error {
	if mgr.Role.HasStandbys() {
		return fmt.Errorf("%w: %s cannot be the home of a bucket, because its brokers elect a master: choose a region with one broker, or with a cluster", api.ErrRefused, d.Home)
	}
	if why := mgr.Role.Full(1); why != "" {
		return fmt.Errorf("%w: %s", api.ErrRefused, why)
	}
	all, err := mgr.clientStreams(ctx)
	if err != nil {
		return err
	}
	var there []string
	for _, own := range all {
		if slices.Contains(own.Streams, d.Bucket.Stream()) {
			there = append(there, string(own.Region))
		}
	}
	if len(there) > 0 {
		return fmt.Errorf("%w: clients have created a local bucket %s in %s: copy the data you need and delete it there (nats kv del %s), or choose another name", api.ErrRefused, d.Bucket, strings.Join(there, ", "), d.Bucket)
	}
	return nil
}

// checkTeamBuckets refuses the name of a new bucket if a team uses it.
func (mgr *Manager) checkTeamBuckets(ctx context.Context, bucket geo.Bucket) error {
	all, err := mgr.clientStreams(ctx)
	if err != nil {
		return err
	}
	for _, own := range all {
		for _, name := range own.Streams {
			if team, is := strings.CutSuffix(name, "/"+bucket.Stream()); is {
				return fmt.Errorf("%w: team %s has its own bucket %s in %s: take another name, or have the team delete it (nats kv del %s)", api.ErrRefused, team, bucket, own.Region, bucket)
			}
		}
	}
	return nil
}

// clientStreams returns the streams that clients have created, by region.
func (mgr *Manager) clientStreams(ctx context.Context) ([]api.ClientStreams, error) {
	here := api.ClientStreams{Region: mgr.Config.Region}
	local, err := mgr.Broker.OwnStreams(ctx) // mgr.ClientStreams may be several seconds old
	if err != nil {
		return nil, fmt.Errorf("%w: list the streams of clients in %s: %w; try again", api.ErrNotReady, here.Region, err)
	}
	for _, stream := range local {
		here.Streams = append(here.Streams, stream.String())
	}
	return append(slices.DeleteFunc(mgr.ClientStreams.Show(), func(own api.ClientStreams) bool { return own.Region == here.Region }), here), nil
}

// record appends a definition to the control log, which all regions read.
func (mgr *Manager) record(ctx context.Context, s lifecycle.Steps, d Definition, text string) error {
	return s.Do(ctx, "record the bucket", 1, "replicated to every region", func(ctx context.Context, _ func(uint64)) error {
		payload, _ := json.Marshal(d) // cannot fail
		r := control.Record{Kind: control.BucketDefined, Key: string(control.BucketDefined) + "/" + string(d.Bucket), Text: text, Payload: control.Payload(payload)}
		select {
		case <-mgr.Events.Record(r):
			mgr.define(d)
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	})
}

// awaitAvailable blocks until the bucket is available in its home and then in every reachable region.
func (mgr *Manager) awaitAvailable(ctx context.Context, s lifecycle.Steps, d Definition) error {
	err := s.Do(ctx, "open it in "+string(d.Home), 0, "", func(ctx context.Context, _ func(uint64)) error {
		return lifecycle.Until(ctx, func() bool {
			log := mgr.Workers.Find(d.Log())
			return log != nil && log.Opened() && mgr.copy(ctx, d).State == api.BucketOpen
		})
	})
	for _, region := range mgr.Settings.Current().Regions {
		if region == mgr.Config.Region || err != nil {
			continue
		}
		note := ""
		if slices.Contains(mgr.Regions.Silent(), region) {
			note = "unreachable; it receives the bucket when it is back"
		}
		err = s.Do(ctx, "replicate the bucket to "+string(region), 0, note, func(ctx context.Context, _ func(uint64)) error {
			problem, began := "", time.Now()
			err := lifecycle.Until(ctx, func() bool {
				there, why := mgr.availableIn(ctx, region, d)
				problem = why
				if why == "" {
					began = time.Now()
				}
				return there || slices.Contains(mgr.Regions.Silent(), region) || time.Since(began) > problemTimeout
			})
			if err == nil && problem != "" {
				err = fmt.Errorf("%w: %s does not have the bucket yet, and will receive it when this is fixed: %s", api.ErrNotReady, region, problem)
			}
			return err
		})
	}
	return err
}

// problemTimeout is how long an operation waits for another region that reports a problem.
const problemTimeout = 10 * time.Second

// availableIn reports whether the bucket is available in another region, or that region's problem.
func (mgr *Manager) availableIn(ctx context.Context, region geo.Region, d Definition) (there bool, problem string) {
	status, err := mgr.Peers.Status(ctx, region)
	if err != nil {
		return false, ""
	}
	for _, b := range status.Buckets {
		for _, c := range b.Copies {
			if b.Name == d.Bucket && b.Log == d.Log().Stream() && c.Region == region {
				if c.State == api.BucketWaiting {
					return false, c.Problem
				}
				return true, ""
			}
		}
	}
	return false, ""
}

// DeleteBucket handles an api.DeleteBucketRequest.
func (mgr *Manager) DeleteBucket(ctx context.Context, op api.DeleteBucketRequest, report api.Report) (api.Outcome, error) {
	if err := mgr.PrepareToDefine(ctx); err != nil {
		return api.Outcome{}, err
	}
	d, err := mgr.lookup(op.Bucket)
	if err != nil {
		return api.Outcome{}, err
	}
	d.Floor = mgr.floor(ctx, d)
	d.Number, d.Deleted = d.Number+1, true
	text := fmt.Sprintf("bucket %s and its contents are deleted in every region", d.Bucket)
	if op.DryRun {
		text = fmt.Sprintf("bucket %s and its contents would be deleted in every region", d.Bucket)
	}
	return api.Outcome{Text: text}, mgr.record(ctx, lifecycle.NewSteps(report, op.DryRun), d, fmt.Sprintf("bucket %s is deleted%s", d.Bucket, lifecycle.Because(op.Reason)))
}
