package buckets

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"geomq/admin"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/node/ends"
	"geomq/node/steps"
)

// Operations implements admin.BucketKeeper.
type Orders struct{ *Keeper }

var _ admin.BucketKeeper = Orders{}

// CreateBucket implements admin.BucketKeeper.
func (o Orders) CreateBucket(ctx context.Context, order admin.CreateBucketOrder, report admin.Report) (admin.Outcome, error) {
	if err := o.Lead.Elsewhere(); err != nil {
		return admin.Outcome{}, err
	}
	s := steps.New(report, order.DryRun)
	known, is := o.Of(order.Bucket)
	d := Definition{Bucket: order.Bucket, Number: known.Number + 1, Home: order.Home, History: order.History, Floor: known.Floor}
	switch {
	case is && !known.Deleted && (known.Home != order.Home || known.History != order.History):
		return admin.Outcome{}, fmt.Errorf("%w: bucket %s already exists, with home %s and history %d", admin.ErrRefused, known.Bucket, known.Home, known.History)
	case is && !known.Deleted:
		d = known // resume an interrupted operation
	default:
		if err := o.possible(ctx, d); err != nil {
			return admin.Outcome{}, err
		}
		if err := o.checkTeamBuckets(ctx, d.Bucket); err != nil {
			return admin.Outcome{}, err
		}
		if d.Floor > 0 && !order.DryRun {
			if err := o.createAfterFloor(ctx, d); err != nil {
				return admin.Outcome{}, err
			}
		}
	}
	text := fmt.Sprintf("bucket %s is available in every region, with home %s", d.Bucket, d.Home)
	err := o.record(ctx, s, d, text)
	if err == nil {
		err = o.spread(ctx, s, d)
	}
	if order.DryRun {
		text = fmt.Sprintf("bucket %s would be available in every region, with home %s", d.Bucket, d.Home)
	}
	return admin.Outcome{Text: text + ". NATS clients use the same name in all regions"}, err
}

// createAfterFloor creates the empty log of a bucket whose name was used before.
func (o Orders) createAfterFloor(ctx context.Context, d Definition) error {
	log, err := o.Node.Make(ctx, o.logOf(d), d.Log(), geo.Extent{First: d.Floor + 1, Last: d.Floor, Epochs: geo.FirstEpochs()})
	if err == nil {
		err = log.Flush(ctx)
	}
	if err != nil {
		return err
	}
	return o.Node.Settle(d.Log(), d.Floor)
}

// floor returns an offset above the bucket's revisions. The margin covers puts that the home accepts before it
// learns of the deletion.
func (o Orders) floor(ctx context.Context, d Definition) geo.Offset {
	last := max(d.Floor, d.begins())
	if log := o.Node.Worked(d.Log()); log != nil {
		told, _ := log.AskAll(ctx, log.OtherRegions())
		for _, there := range told {
			last = max(last, there.Extent.Last)
		}
		last = max(last, localEnd(ctx, log))
	}
	return last + ends.Margin
}

// checkCreate returns an error if the bucket cannot be created.
func (o Orders) possible(ctx context.Context, d Definition) error {
	if o.Config.Broker.Elects() {
		return fmt.Errorf("%w: %s cannot be the home of a bucket, because its brokers elect a master: choose a region with one broker, or with a cluster", admin.ErrRefused, d.Home)
	}
	if why := o.Full(1); why != "" {
		return fmt.Errorf("%w: %s", admin.ErrRefused, why)
	}
	all, err := o.clientStreams(ctx)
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
		return fmt.Errorf("%w: clients have created a local bucket %s in %s: copy the data you need and delete it there (nats kv del %s), or choose another name", admin.ErrRefused, d.Bucket, strings.Join(there, ", "), d.Bucket)
	}
	return nil
}

// checkTeamBuckets refuses the name of a new bucket if a team uses it.
func (o Orders) checkTeamBuckets(ctx context.Context, bucket geo.Bucket) error {
	all, err := o.clientStreams(ctx)
	if err != nil {
		return err
	}
	for _, own := range all {
		for _, name := range own.Streams {
			if team, is := strings.CutSuffix(name, "/"+bucket.Stream()); is {
				return fmt.Errorf("%w: team %s has its own bucket %s in %s: take another name, or have the team delete it (nats kv del %s)", admin.ErrRefused, team, bucket, own.Region, bucket)
			}
		}
	}
	return nil
}

// clientStreams returns the streams that clients have created, by region.
func (o Orders) clientStreams(ctx context.Context) ([]admin.OwnStreams, error) {
	here := admin.OwnStreams{Region: o.Config.Region}
	local, err := o.Broker.OwnStreams(ctx) // o.Own may be several seconds old
	if err != nil {
		return nil, fmt.Errorf("%w: list the streams of clients in %s: %w; try again", admin.ErrNotReady, here.Region, err)
	}
	for _, stream := range local {
		here.Streams = append(here.Streams, stream.String())
	}
	return append(slices.DeleteFunc(o.Own(), func(own admin.OwnStreams) bool { return own.Region == here.Region }), here), nil
}

// record appends a definition to the control log, which all regions read.
func (o Orders) record(ctx context.Context, s steps.Steps, d Definition, text string) error {
	return s.Do(ctx, "record the bucket", 1, "replicated to every region", func(ctx context.Context, _ func(uint64)) error {
		payload, _ := json.Marshal(d) // cannot fail
		r := control.Record{Kind: control.BucketDefined, Key: string(control.BucketDefined) + "/" + string(d.Bucket), Text: text, Payload: control.Payload(payload)}
		select {
		case <-o.Record(r):
			o.define(d)
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	})
}

// awaitAvailable blocks until the bucket is available in its home and then in every reachable region.
func (o Orders) spread(ctx context.Context, s steps.Steps, d Definition) error {
	err := s.Do(ctx, "open it in "+string(d.Home), 0, "", func(ctx context.Context, _ func(uint64)) error {
		return steps.Until(ctx, func() bool {
			log := o.Node.Worked(d.Log())
			return log != nil && log.Opened() && o.copy(ctx, d).State == admin.BucketOpen
		})
	})
	for _, region := range o.Config.Regions {
		if region == o.Config.Region || err != nil {
			continue
		}
		note := ""
		if slices.Contains(o.Silent(), region) {
			note = "unreachable; it receives the bucket when it is back"
		}
		err = s.Do(ctx, "replicate the bucket to "+string(region), 0, note, func(ctx context.Context, _ func(uint64)) error {
			problem, began := "", time.Now()
			err := steps.Until(ctx, func() bool {
				there, why := o.shown(ctx, region, d)
				if problem = why; why == "" {
					began = time.Now()
				}
				return there || slices.Contains(o.Silent(), region) || time.Since(began) > problemPatience
			})
			if err == nil && problem != "" {
				err = fmt.Errorf("%w: %s does not have the bucket yet, and will receive it when this is fixed: %s", admin.ErrNotReady, region, problem)
			}
			return err
		})
	}
	return err
}

// problemTimeout is how long an operation waits for another region that reports a problem.
const problemPatience = 10 * time.Second

// availableIn reports whether the bucket is available in another region, or that region's problem.
func (o Orders) shown(ctx context.Context, region geo.Region, d Definition) (there bool, problem string) {
	status, err := o.Status(ctx, region)
	if err != nil {
		return false, ""
	}
	for _, b := range status.Buckets {
		for _, c := range b.Copies {
			if b.Name == d.Bucket && b.Log == d.Log().Stream() && c.Region == region {
				if c.State == admin.BucketWaiting {
					return false, c.Problem
				}
				return true, ""
			}
		}
	}
	return false, ""
}

// DeleteBucket implements admin.BucketKeeper.
func (o Orders) DeleteBucket(ctx context.Context, order admin.DeleteBucketOrder, report admin.Report) (admin.Outcome, error) {
	if err := o.Lead.Elsewhere(); err != nil {
		return admin.Outcome{}, err
	}
	d, err := o.named(order.Bucket)
	if err != nil {
		return admin.Outcome{}, err
	}
	d.Floor = o.floor(ctx, d)
	d.Number, d.Deleted = d.Number+1, true
	text := fmt.Sprintf("bucket %s and its contents are deleted in every region", d.Bucket)
	if order.DryRun {
		text = fmt.Sprintf("bucket %s and its contents would be deleted in every region", d.Bucket)
	}
	return admin.Outcome{Text: text}, o.record(ctx, steps.New(report, order.DryRun), d, fmt.Sprintf("bucket %s is deleted%s", d.Bucket, steps.Because(order.Reason)))
}
