package integrity

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"geomq/broker/log/logstore"
	"geomq/broker/log/part"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/node/service/logs"
	"geomq/internal/node/service/scrub"
	"geomq/internal/sys"
)

const (
	// recordsRate is the rate in bytes per second at which seals, journals and compacted logs are scrubbed.
	recordsRate = 256 << 10
	// The pause after a pass over some parts is scrubPauseFactor times its duration, within these limits.
	minScrubPause    = 10 * time.Second
	maxScrubPause    = 10 * time.Minute
	scrubPauseFactor = 20
	// watchInterval is how often the results are checked.
	watchInterval = 2 * time.Second
)

var journals = []geo.CommitLog{logs.DeletionsPart, logs.LedgerPart, logs.QueuesPart}

// Events records events in the region's control log.
type Events interface {
	// FileRepaired returns a channel that is closed once the event is written. With lost, an operator must accept that the
	// ledger may have lost messages.
	FileRepaired(key, text string, lost bool) (written <-chan struct{})
}

// PartsConfig configures Parts.
type PartsConfig struct {
	Data   string
	Region geo.Region
	Logs   *logs.Store
	Marker *checkpoint.Marker
	// Limiter limits the scrubbing of ordinary logs and views. If it is nil, they are not scrubbed.
	Limiter *scrub.RateLimiter
	// SetAside is the result of logstore.SetAside before the broker was started.
	SetAside []string
	Events   Events
	Log      *slog.Logger
}

// Parts scrubs all files in the directory store, and recovers the seals and journals. Packages replication and view repair the logs.
// Call Recover and then Run.
type Parts struct {
	cfg   PartsConfig
	store *logstore.Store
	// reporting has the parts whose loss has yet to be recorded, with the channels of their events.
	reporting map[geo.CommitLog]<-chan struct{}
}

// NewParts returns Parts for a broker that is running.
func NewParts(cfg PartsConfig) *Parts {
	return &Parts{cfg: cfg, store: cfg.Logs.Broker.Store(), reporting: map[geo.CommitLog]<-chan struct{}{}}
}

// Recover drops the seals and the records of journals that are damaged in all copies. It must precede their users, which cache them.
func (p *Parts) Recover(ctx context.Context) error {
	ids := slices.Clone(journals)
	for _, id := range p.store.Copies() {
		// There may be thousands of seals' parts, so only Run reads them all.
		if files, err := p.store.Copy(id); err == nil && logstore.IsSeals(id) && len(files.Damaged()) > 0 {
			ids = append(ids, id)
		}
	}
	for _, id := range ids {
		if files, err := p.store.Copy(id); err == nil { // a new broker of a cluster may have no copy yet
			if err := files.Verify(ctx, files.Range()); err != nil && !errors.Is(err, part.ErrClosed) {
				return err
			}
			files.AwaitPeers(ctx)
		}
		loss, err := p.store.Recover(ctx, id)
		if jsapi.Temporary(err) { // Run asks for another start when all brokers answer
			p.cfg.Log.Warn("could not check whether another broker has the damaged records", "name", id.Log, "error", err)
			continue
		}
		if err == nil {
			err = p.handleLoss(ctx, id, loss)
		}
		if err != nil {
			return fmt.Errorf("recover %s: %w", id.Log, err)
		}
	}
	return nil
}

func (p *Parts) handleLoss(ctx context.Context, id geo.CommitLog, loss logstore.Loss) error {
	if len(loss.Records) == 0 && !loss.Tail {
		return nil
	}
	if id == logs.DeletionsPart {
		if err := p.distrustDeletions(ctx); err != nil {
			return err
		}
	}
	if len(loss.Records) == 0 { // a torn write is normal after a power failure, and Run reports a damaged WAL
		return p.store.Recovered(ctx, id)
	}
	outcome := "they are lost unless another region has them"
	if logstore.IsSeals(id) {
		outcome = "they are being fetched or computed again"
	}
	text := fmt.Sprintf("the records %s of %s were damaged; %s", loss.Records.Brief(), id.Log, outcome)
	p.reporting[id] = p.report(fmt.Sprintf("%s/%d", id.Log, loss.Records[0].First), text, id == logs.LedgerPart)
	return nil
}

// distrustDeletions makes the region's logs fetch their deletions from the other regions, so that no number is reused.
func (p *Parts) distrustDeletions(ctx context.Context) error {
	var streams []string
	for _, id := range p.store.Names() {
		if id.Origin != p.cfg.Region || id.Control() {
			continue
		}
		if err := p.cfg.Logs.Records.Deletions.MarkUnverified(ctx, id); err != nil { // for a log that another broker recovers
			return err
		}
		if !id.Compacted() && !p.cfg.Marker.Unclean(id.Stream()) {
			streams = append(streams, id.Stream())
		}
	}
	return p.cfg.Marker.MarkAllUnclean(streams, "the journal of deletions may have lost records")
}

func (p *Parts) report(key, finding string, lost bool) (written <-chan struct{}) {
	p.cfg.Log.Error("repairing a damaged file; check the disk", "what", finding)
	return p.cfg.Events.FileRepaired(key, finding, lost)
}

// Run scrubs until ctx is cancelled. It calls restart if the node must start again to repair something.
func (p *Parts) Run(ctx context.Context, restart func()) {
	isRecords := func(id geo.CommitLog) bool { return logstore.IsRecords(id) || id.Compacted() }
	var scrubbers sync.WaitGroup
	defer scrubbers.Wait()
	scrubbers.Go(func() {
		p.scrub(ctx, "scrub the files of geomq's own records", scrub.NewRateLimiter(recordsRate), isRecords)
	})
	if p.cfg.Limiter != nil {
		scrubbers.Go(func() {
			p.scrub(ctx, "scrub the files of logs", p.cfg.Limiter, func(id geo.CommitLog) bool { return !isRecords(id) })
		})
	}
	for ok := true; ok; ok = sys.Tick(ctx, watchInterval) {
		p.reportFindings(ctx)
		reason, err := p.restartReason(ctx)
		sys.Task{Name: "repair damaged seals or journals"}.Report(ctx, err)
		if reason != "" {
			p.cfg.Log.Error("restarting the node to repair a damaged file", "what", reason)
			restart()
			return
		}
	}
}

// scrub reads the selected parts repeatedly. The engine records the damage that it finds.
func (p *Parts) scrub(ctx context.Context, task string, limiter *scrub.RateLimiter, selects func(geo.CommitLog) bool) {
	for pause := minScrubPause / 2; sys.Sleep(ctx, pause); {
		began := time.Now()
		var failure error
		for _, id := range p.store.Copies() {
			if !selects(id) || ctx.Err() != nil {
				continue
			}
			files, err := p.store.Copy(id)
			if err == nil {
				err = files.Scrub(ctx, limiter)
			}
			if err != nil && !errors.Is(err, part.ErrNoCopy) && !errors.Is(err, part.ErrClosed) {
				failure = err
			}
		}
		sys.Task{Name: task}.Report(ctx, failure)
		pause = min(max(scrubPauseFactor*time.Since(began), minScrubPause), maxScrubPause)
	}
}

// reportFindings reports what the engine has repaired or set aside by itself.
func (p *Parts) reportFindings(ctx context.Context) {
	for id, written := range p.reporting {
		if sys.IsClosed(written) && p.store.Recovered(ctx, id) == nil {
			delete(p.reporting, id)
		}
	}
	for _, path := range logstore.SetAside(p.cfg.Data) {
		if slices.Contains(p.cfg.SetAside, path) {
			continue
		}
		p.cfg.SetAside = append(p.cfg.SetAside, path)
		text := "a shard's files could not be used, and are now in " + path + "; its logs are fetched from other copies; " +
			"remove that directory once geomq status reports no problem"
		p.report(filepath.Base(path), text, !p.store.Replicated(logs.LedgerPart))
	}
	for _, id := range p.store.Copies() {
		if !logstore.IsRecords(id) && id.Origin != logs.ViewRegion {
			continue
		}
		if files, err := p.store.Copy(id); err == nil {
			if repaired := files.TakeRepaired(); len(repaired) > 0 {
				p.report(string(id.Log), fmt.Sprintf("offsets %s of %s were damaged, and have been restored from other brokers", repaired.Brief(), id), false)
			}
		}
	}
}

// restartReason returns what only a start can repair, or "". The error says why damage must remain for now.
func (p *Parts) restartReason(ctx context.Context) (reason string, failure error) {
	if id, missed := p.cfg.Logs.MissedRecords(ctx); missed {
		return "damaged records of " + id.Stream() + " have been restored after they were needed", nil
	}
	for _, id := range p.store.Copies() {
		if !logstore.IsSeals(id) && !slices.Contains(journals, id) {
			continue
		}
		files, err := p.store.Copy(id)
		if err != nil || len(files.Damaged()) == 0 || !p.store.Leads(id) {
			continue
		}
		lost, err := p.store.Lost(ctx, id)
		if len(lost) > 0 {
			return fmt.Sprintf("the records %s of %s are damaged", lost.Brief(), id.Log), nil
		}
		failure = errors.Join(failure, err)
	}
	return "", failure
}
