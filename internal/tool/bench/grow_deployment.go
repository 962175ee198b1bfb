package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/sys"
	"geomq/internal/tool/lab"
)

// growDeployment is the nodes of all regions.
type growDeployment struct {
	cfg  *GrowConfig
	size GrowSize
	*lab.Deployment
}

// newGrowDeployment configures nodes with default settings, apart from their logs and the heartbeat.
func newGrowDeployment(cfg *GrowConfig, size GrowSize) (*growDeployment, error) {
	topology := lab.Topology{Brokers: cfg.Brokers}
	for i := range size.Regions {
		topology.Regions = append(topology.Regions, geo.Region(fmt.Sprintf("region-%d", i+1)))
	}
	var logs []configs.Log
	for i := range size.Logs {
		logs = append(logs, configs.Log{Name: geo.LogName(fmt.Sprintf("LOG%d", i+1)), Topics: []geo.Topic{geo.Topic(growTopic(i) + ">")}})
	}
	d, err := lab.NewDeployment(lab.Options{Topology: topology, Program: cfg.Program, Dir: cfg.Dir, Configure: func(c *configs.Config) {
		c.Logs, c.Link.Heartbeat = logs, cmp.Or(cfg.Heartbeat, c.Link.Heartbeat)
	}})
	if errors.As(err, new(configs.Problems)) {
		err = fmt.Errorf("%w: %w", ErrConfig, err)
	}
	return &growDeployment{cfg, size, d}, err
}

// growTopic returns a log's subject prefix.
func growTopic(log int) string { return fmt.Sprintf("topic-%d.", log+1) }

// maxPollDelay is the longest pause between health checks.
const maxPollDelay = 100 * time.Millisecond

// start launches the stopped nodes and returns the time until the deployment is healthy.
func (d *growDeployment) start(ctx context.Context) (time.Duration, error) {
	began := time.Now()
	if err := d.Start(ctx); err != nil {
		return 0, err
	}
	deadline, cancel := context.WithTimeout(ctx, lab.Timeout)
	defer cancel()
	for {
		polled := time.Now()
		err := healthy(deadline, d.Deployment)
		if err == nil {
			return time.Since(began), nil
		}
		if !sys.Sleep(deadline, min(time.Since(polled), maxPollDelay)) { // constant polling would slow down the start
			if ctx.Err() != nil {
				return 0, ctx.Err()
			}
			return 0, fmt.Errorf("%w: status of %d regions: %w", lab.ErrStuck, d.size.Regions, err)
		}
	}
}

// healthy returns nil if every link is streaming and there are no critical problems.
func healthy(ctx context.Context, d *lab.Deployment) error {
	client, err := apiclient.NewSecureClient(d.Nodes[0].Admin, d.ClientTLS)
	if err != nil {
		return err
	}
	defer client.Close()
	st, err := client.Status(ctx, api.ScopeAll)
	if err != nil {
		return err
	}
	links := 0
	for _, l := range st.Links {
		if l.State == api.LinkStreaming && !l.Log.Internal() {
			links++
		}
	}
	v, regions := &st.Verdict, len(d.Nodes[0].Config.Regions)
	switch all := len(d.Nodes[0].Config.Logs) * regions * (regions - 1); {
	case links < all:
		return fmt.Errorf("%d of %d links are streaming", links, all)
	case len(v.Regions) < regions || v.Code != 0 || v.Critical():
		return fmt.Errorf("the assessment is %+v", *v)
	}
	return nil
}

// createConcurrency is the number of groups created in parallel.
const createConcurrency = 16

// create makes the groups, spread over the logs.
func (d *growDeployment) create(ctx context.Context) (time.Duration, error) {
	if d.size.Groups == 0 {
		return 0, nil
	}
	client, err := apiclient.NewClient(d.Nodes[0].Admin)
	if err != nil {
		return 0, err
	}
	defer client.Close()
	began := time.Now()
	var wg sync.WaitGroup
	slots, failed := make(chan struct{}, createConcurrency), make(chan error, 1)
	for i := range d.size.Groups {
		order := api.CreateGroupRequest{
			Name: fmt.Sprintf("group-%d", i+1), Topic: geo.Topic(growTopic(i%d.size.Logs) + ">"), Scope: group.Once,
			AckWait: 30 * time.Second, MaxAckPending: 1000,
		}
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			err := lab.Within(ctx, "group "+order.Name, func(context.Context) error {
				_, err := client.Do(ctx, order, nil) // a retry waits for the consumers again
				return err
			})
			if err != nil {
				select {
				case failed <- err:
				default: // one is enough
				}
			}
		})
	}
	wg.Wait()
	select {
	case err := <-failed:
		return 0, err
	default:
		return time.Since(began), nil
	}
}
