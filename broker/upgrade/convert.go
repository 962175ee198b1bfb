package upgrade

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"geomq/broker/log/logstore"
	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
	"geomq/broker/upgrade/patches"
	"geomq/geo"
	"geomq/geo/entry"
)

// importWorkers is the number of streams that a broker reads or imports at once.
const importWorkers = 4

// ErrNoSpace means that the disk has no room for both forms of the logs.
var ErrNoSpace = errors.New("the disk is too small to convert the logs")

// Subject has a subscriber in the system account while a broker of the cluster converts its data.
const Subject = "$GEOMQ.CONVERTING"

// Conversion has the settings that a node provides.
type Conversion struct {
	// StoppedCleanly is set if the last process in the data directory has shut down cleanly.
	StoppedCleanly bool
	// Prepare, if not nil, must durably make earlier releases refuse the data directory.
	Prepare func() error
	// Rejoined, if not nil, is called once the Store has started. Its files are no copy from then on, even if the directory was one.
	Rejoined func() error
	// TailSafe, if not nil, reports whether a stream is known to have all entries that the earlier release has written to it.
	TailSafe func(stream string) bool
	// Waiting, if not nil, is called with the reason why the start may take hours. It may be called concurrently, and after the start.
	Waiting func(reason string)
	// Free, if not nil, replaces the query for the free space of the disk.
	Free func() (int64, error)
	// Log receives the progress.
	Log *slog.Logger
}

// ReportOutdated reports that a broker of the cluster runs 0.5.0 or an earlier release.
func (c Conversion) ReportOutdated() {
	c.reportWaiting("another broker of the region runs 0.5.0 or earlier: drain the region, stop all its brokers, and start them with this release")
}

func (c Conversion) reportWaiting(reason string) {
	if c.Waiting != nil {
		c.Waiting(reason)
	}
}

// Config configures a conversion. See broker.Config for the fields.
type Config struct {
	Conversion
	Data, Broker string
	Brokers      int
	Compressed   func(geo.CommitLog) bool
	TailLost     func(geo.CommitLog) error
}

// Host is the broker that converts its data.
type Host interface {
	// Start returns a Store that receives no publishes. In a cluster it starts a server that has neither JetStream nor clients.
	Start(ctx context.Context) (*logstore.Store, error)
	// Join starts the Store. Its error is temporary until all brokers of the cluster have been seen.
	Join(ctx context.Context) error
	// Restart replaces the server with one that still has no clients.
	Restart(ctx context.Context, withJetStream bool) (*jsapi.Client, error)
	// Stop stops the Store and the server, also after Start has failed.
	Stop() error
}

// Convert imports the old streams of a data directory, for which Pending is true, into the engine. It returns once all brokers of
// the region have done so. The caller must hold the directory's lock.
func Convert(ctx context.Context, cfg Config, host Host) error {
	began := time.Now()
	if err := cfg.checkMembers(); err != nil {
		return err
	}
	cfg.reportWaiting("the node converts the data of an earlier release, for which all brokers of its cluster must run this one; its log shows the progress")
	if err := begin(cfg.Data, cfg.StoppedCleanly); err != nil {
		return err
	}
	own, err := takeInventory(ctx, &cfg)
	if err != nil {
		return err
	}
	if err := own.checkSpace(&cfg); err != nil {
		return err
	}
	c := &conversion{cfg: &cfg, host: host, own: own}
	if err := errors.Join(c.run(ctx), host.Stop()); err != nil {
		return err
	}
	cfg.Log.Info("converted the data of the earlier release", "took", time.Since(began).Round(time.Millisecond).String())
	return cfg.commit(c.rounds.current)
}

// checkMembers fails if the rounds would not wait for every broker of the earlier release's cluster.
func (c *Config) checkMembers() error {
	members := datadir.MetaMembers(c.Data)
	if members <= max(c.Brokers, 1) {
		return nil
	}
	return fmt.Errorf("the cluster had %d brokers, but broker.brokers is %d, so the logs of the others would be lost; set broker.brokers to %[1]d "+
		"on all of them, and start them all; to do without a broker, first remove it with the earlier release", members, c.Brokers)
}

// conversion is one call of Convert.
type conversion struct {
	cfg    *Config
	host   Host
	own    *inventory
	store  *logstore.Store
	rounds *rounds
}

// run returns nil once the region has committed.
func (c *conversion) run(ctx context.Context) (err error) {
	if c.store, err = c.host.Start(ctx); err != nil {
		return err
	}
	if err := c.cfg.await(ctx, c.host.Join); err != nil {
		return err
	}
	// Otherwise every start of a copied directory would discard the members' IDs again, and the shards would count as lost.
	if c.cfg.Rejoined != nil {
		if err := c.cfg.Rejoined(); err != nil {
			return err
		}
	}
	if c.rounds, err = openRounds(ctx, c.cfg, c.store); err != nil {
		return err
	}
	for {
		err := c.runRound(ctx)
		if errors.Is(err, errCommitted) {
			return nil
		}
		if !errors.Is(err, errNewRound) {
			return err
		}
	}
}

// runRound takes part in the current round. It returns errCommitted if that succeeds.
func (c *conversion) runRound(ctx context.Context) error {
	if err := c.rounds.refresh(ctx); err != nil {
		return err
	}
	r := c.rounds.current
	allSettled, err := c.join(ctx, r)
	if err != nil {
		return err
	}
	if err := c.rounds.finish(ctx, r, c.own.records()...); err != nil {
		return err
	}
	p, err := newPlan(r.inventories, !allSettled)
	if err != nil {
		return err
	}
	if err := c.importStreams(ctx, r, p); err != nil {
		return err
	}
	if err := c.rounds.finish(ctx, r, record{Step: imported}); err != nil {
		return err
	}
	// These need the parts that other brokers have created.
	if err := c.importSeals(ctx, p); err != nil {
		return err
	}
	if err := c.fillDamage(ctx, p); err != nil {
		return err
	}
	if err := c.applyPatches(ctx, p); err != nil {
		return err
	}
	if err := c.prepare(p); err != nil {
		return err
	}
	if err := c.writeReceipt(r, p); err != nil {
		return err
	}
	return c.rounds.finish(ctx, r, record{Step: prepared})
}

func (v *inventory) records() (all []record) {
	for _, c := range v.copies {
		all = append(all, record{Step: found, Copy: c})
	}
	for _, c := range v.cursors {
		all = append(all, record{Step: found, Cursors: c})
	}
	return append(all, record{Step: scanned})
}

// sources returns the copies from which this broker imports logs and journals.
func (c *conversion) sources(p *plan) (all []*streamCopy) {
	for _, name := range p.names() {
		if best := p.copies[name][0]; best.Broker == c.cfg.Broker && (isLog(name) || isJournal(name)) {
			all = append(all, best)
		}
	}
	return all
}

// importStreams imports the logs and journals of which this broker has the best copy.
func (c *conversion) importStreams(ctx context.Context, r *round, p *plan) error {
	for _, name := range c.store.Streams() {
		if p.has(name) {
			continue
		}
		// The earlier release has removed it since an earlier round.
		if err := c.repeat(ctx, func() error { return c.store.RemoveStream(ctx, name) }); err != nil {
			return err
		}
	}
	sources := c.sources(p)
	var total int64
	for _, source := range sources {
		total += source.Bytes
	}
	meter := newMeter(c.cfg.Log, "converting the logs", total)
	var checking sync.Mutex
	return forEach(ctx, sources, func(ctx context.Context, source *streamCopy) error {
		checking.Lock()
		err := c.rounds.check(ctx, r)
		checking.Unlock()
		if err != nil {
			return err
		}
		return c.importImage(ctx, c.imageOf(p, source.Name), meter.count(source, c.own.files[source.Name].Read(ctx)))
	})
}

func (c *conversion) imageOf(p *plan, name string) logstore.Image {
	if isJournal(name) {
		return p.journalImage(name)
	}
	image, err := p.logImage(name, c.mayHaveLostWrites(name))
	if err != nil {
		c.cfg.Log.Error("some consumers could not be converted; groups continue at their last known positions, and clients must create their own consumers again", "error", err)
	}
	return image
}

// mayHaveLostWrites reports whether a merged view of a standalone broker may lack its newest entries. The node assumes that a view is
// synced if its log is, which the earlier release did not do by default. A log's checkpoint records that, but a view has none.
func (c *conversion) mayHaveLostWrites(name string) bool {
	if _, notLog := geo.ParseCommitLog(name); notLog == nil {
		return false
	}
	return c.cfg.Brokers <= 1 && c.cfg.TailSafe != nil && !c.cfg.TailSafe(name)
}

// importImage tries again if an earlier round has left a part that has lost entries.
func (c *conversion) importImage(ctx context.Context, image logstore.Image, messages logstore.Messages) error {
	attempt := func() error { return c.store.Import(ctx, image, messages) }
	err := c.repeat(ctx, attempt)
	if errors.Is(err, logstore.ErrImportDiffers) {
		err = c.repeat(ctx, attempt)
	}
	if err != nil {
		return fmt.Errorf("convert stream %s: %w", image.Config.Name, err)
	}
	return nil
}

// repeat repeats an attempt while it fails for lack of other brokers.
func (c *conversion) repeat(ctx context.Context, attempt func() error) error {
	for {
		if err := attempt(); !c.cfg.mustRepeat(ctx, err) {
			return err
		}
	}
}

// importSeals imports the seals of which this broker has the best copy. Damaged ones count as missing.
func (c *conversion) importSeals(ctx context.Context, p *plan) error {
	shared, err := c.readSharedSeals(ctx, p)
	if err != nil {
		return err
	}
	logs := slices.DeleteFunc(p.names(), func(name string) bool { return !isLog(name) })
	return forEach(ctx, logs, func(ctx context.Context, log string) error {
		image := logstore.Image{Config: logstore.AuxiliaryConfig(jsapi.SealsPrefix + log)}
		source := p.sealsOf(log)
		if source == nil { // the part of an earlier round must go
			source = p.copies[log][0]
		}
		if source.Broker != c.cfg.Broker {
			return nil
		}
		image.Created = source.Created
		messages := messagesOf(shared[log])
		if source.Name == image.Config.Name {
			image.Offsets = source.Offsets
			messages = c.own.files[source.Name].Read(ctx)
		} else if seals := shared[log]; len(seals) > 0 {
			image.Offsets = geo.Range{First: seals[0].Offset, Last: seals[len(seals)-1].Offset}
		}
		return c.importImage(ctx, withVersion(image, source), messages)
	})
}

// readSharedSeals returns the seals of each log in the stream that a cluster's logs share, if this broker has the best copy. As in a
// backup, the seal of block n gets the offset n+1.
func (c *conversion) readSharedSeals(ctx context.Context, p *plan) (map[string][]entry.Entry, error) {
	copies := p.copies[jsapi.SharedSeals]
	if len(copies) == 0 || copies[0].Broker != c.cfg.Broker {
		return nil, nil
	}
	byLog := map[string][]entry.Entry{}
	for m, err := range c.own.files[jsapi.SharedSeals].Read(ctx) {
		if err != nil {
			return nil, err
		}
		seal, err := logstore.DecodeSeal(m.Body)
		tokens := strings.Split(string(m.Subject), ".") // geomq.seal.LOG.BLOCK
		if err != nil || len(tokens) != 4 {
			continue
		}
		log := tokens[2]
		e := entry.Entry{Offset: geo.Offset(seal.Block) + 1, Time: m.Time, Body: bytes.Clone(m.Body)}
		seals := byLog[log]
		for len(seals) > 0 && seals[len(seals)-1].Offset >= e.Offset { // they were dropped
			seals = seals[:len(seals)-1]
		}
		byLog[log] = append(seals, e)
	}
	return byLog, nil
}

func messagesOf(entries []entry.Entry) logstore.Messages {
	return func(yield func(*entry.Entry, error) bool) {
		for i := 0; i < len(entries) && yield(&entries[i], nil); i++ {
		}
	}
}

// fillDamage adds the messages that this broker has, and that the best copies of their streams have lost.
func (c *conversion) fillDamage(ctx context.Context, p *plan) error {
	for _, own := range c.own.copies {
		copies := p.copies[own.Name]
		best := copies[0]
		isOther := slices.ContainsFunc(copies[1:], func(other *streamCopy) bool { return other.Broker == c.cfg.Broker })
		if !isOther || len(best.Suspect) == 0 || (!isLog(own.Name) && !isJournal(own.Name)) {
			continue
		}
		messages := c.own.files[own.Name].ReadOffsets(ctx, best.Suspect)
		if err := c.repeat(ctx, func() error { return c.store.Fill(ctx, &best.Config, messages) }); err != nil {
			return fmt.Errorf("repair stream %s: %w", own.Name, err)
		}
	}
	return nil
}

// applyPatches corrects the entries of logs, if this broker has the best copy of their patches.
func (c *conversion) applyPatches(ctx context.Context, p *plan) error {
	copies := p.copies[patches.Stream]
	if len(copies) == 0 || copies[0].Broker != c.cfg.Broker {
		return nil
	}
	return c.repeat(ctx, func() error { return patches.Apply(ctx, c.store, c.own.files[patches.Stream].Read(ctx), c.cfg.Log) })
}

// prepare readies the data directory for the commit.
func (c *conversion) prepare(p *plan) error {
	for _, source := range c.sources(p) {
		id, notLog := geo.ParseLogOrView(source.Name)
		if notLog != nil || !p.isTruncated(source.Name) {
			continue
		}
		if err := c.cfg.reportTailLost(id); err != nil {
			return err
		}
	}
	return c.cfg.refuseEarlierReleases()
}

func (c *Config) reportTailLost(id geo.CommitLog) error {
	if c.TailLost == nil {
		return nil
	}
	if err := c.TailLost(id); err != nil {
		return fmt.Errorf("record that %s has lost its newest entries: %w", id, err)
	}
	return nil
}

func (c *Config) refuseEarlierReleases() error {
	if c.Prepare != nil {
		if err := c.Prepare(); err != nil {
			return err
		}
	}
	return createPlaceholder(c.Data)
}

// forEach makes up to importWorkers calls at once. It returns the first error, which cancels the others.
func forEach[T any](ctx context.Context, items []T, call func(context.Context, T) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	slots := make(chan struct{}, importWorkers)
	var calls sync.WaitGroup
	for _, item := range items {
		slots <- struct{}{}
		if ctx.Err() != nil {
			break
		}
		calls.Go(func() {
			defer func() { <-slots }()
			if err := call(ctx, item); err != nil {
				cancel(err)
			}
		})
	}
	calls.Wait()
	return context.Cause(ctx)
}
