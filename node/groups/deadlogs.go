package groups

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"geomq/admin"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/geo/sleep"
	"geomq/node/logs"
	"geomq/node/steps"
)

// Where groups may give entries up of a log, there is one for them, with the same settings.
// It needs no configuration: all regions know the definitions of groups, and each node
// concludes the same from them. Who wants other settings writes the log into the
// configuration, which counts then.

// DeadLogs are those that no configuration names. None is taken out while the node runs.
type DeadLogs struct {
	now func() *configs.Config
	log *slog.Logger

	mu   sync.Mutex    // guards what follows
	logs []configs.Log // is replaced, never changed
}

// NewDeadLogs has none yet. now is the configuration as it has changed since the start.
func NewDeadLogs(now func() *configs.Config, log *slog.Logger) *DeadLogs {
	return &DeadLogs{now: now, log: log}
}

// All are those that there are by now.
func (l *DeadLogs) All() []configs.Log {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.logs
}

// add tells whether the log is new.
func (l *DeadLogs) add(log configs.Log) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if slices.ContainsFunc(l.logs, func(k configs.Log) bool { return k.Name == log.Name }) {
		return false
	}
	l.logs = append(slices.Clip(l.logs), log)
	return true
}

// Provide has a log for dead letters wherever a group that is known may need one, or a message may wait for the
// word of a producer who is gone, and returns those that are new. One that was needed once stays, with what is in it.
func (l *DeadLogs) Provide(definitions []*group.Definition) (more []configs.Log) {
	cfg := l.now()
	for i := range cfg.Logs {
		log := &cfg.Logs[i]
		if IsDead(log) || log.Later == 0 && !slices.ContainsFunc(definitions, func(g *group.Definition) bool { return g.GivesUp(log.Name, log.Topics) }) {
			continue
		}
		dead, configured, err := deadLogOf(cfg, log)
		if err != nil {
			l.log.Error("there is no log for what consumer groups give up", "log", log.Name, "error", err)
		}
		if !configured && err == nil && l.add(dead) {
			more = append(more, dead)
		}
	}
	return more
}

// deadLogOf is the log for what groups give up of log, as a configuration would have it. The
// error says why it can't be.
func deadLogOf(cfg *configs.Config, log *configs.Log) (dead configs.Log, configured bool, err error) {
	name := log.Name + deadSuffix
	at := slices.IndexFunc(cfg.Logs, func(l configs.Log) bool { return l.Name == name && takesDead(&l, log.Name) })
	if at >= 0 {
		return cfg.Logs[at], true, nil
	}
	dead = *log
	dead.Name, dead.Topics, dead.Key, dead.View, dead.Later, dead.MaxUnreplicated.Entries = name, []geo.Topic{deadTopicOf(log.Name)}, configs.Key{}, false, 0, 0
	if log.Mode != configs.ModeMultiMaster { // there is no such log of one queue
		dead.Queues = 1
	}
	next := *cfg
	next.Logs = append(slices.Clone(cfg.Logs), dead)
	if problems := next.Validate(); len(problems) > 0 {
		return dead, false, problems
	}
	return dead, false, nil
}

func takesDead(l *configs.Log, log geo.LogName) bool {
	subject := deadSubject + string(log) + ".x.x"
	return slices.ContainsFunc(l.Topics, func(t geo.Topic) bool { return t.Matches(subject) })
}

// IsDead tells whether a log is for dead letters.
func IsDead(l *configs.Log) bool {
	log, is := strings.CutSuffix(string(l.Name), deadSuffix)
	return is && takesDead(l, geo.LogName(log))
}

// checkDead refuses a group that could give entries up with nowhere to put them.
func (o Orders) checkDead(g *group.Definition, on []*logs.Log) error {
	if g.MaxDeliver == 0 {
		return nil
	}
	more := 0
	for i, d := range on {
		if IsDead(&d.Config) {
			return fmt.Errorf("%w: %s has dead letters, which can't be given up again: leave out the limit of deliveries", admin.ErrRefused, d.ID.Log)
		}
		if _, _, err := deadLogOf(o.DeadLogs.now(), &d.Config); err != nil {
			return fmt.Errorf("%w: what the group gives up of %s needs a log %s%s with the topic %s, and the configuration does not allow it: %w",
				admin.ErrRefused, d.ID.Log, d.ID.Log, deadSuffix, deadTopicOf(d.ID.Log), err)
		}
		if o.deadLog(d.ID.Log) == nil && !slices.ContainsFunc(on[:i], func(e *logs.Log) bool { return e.ID.Log == d.ID.Log }) {
			more++
		}
	}
	if why := o.Full(more); why != "" {
		return fmt.Errorf("%w: what the group gives up needs %d more logs, and %s: leave out the limit of deliveries", admin.ErrRefused, more, why)
	}
	return nil
}

// awaitDead waits until this region's logs for what the group gives up are open, or wait for
// nobody but regions that don't answer. Such a log opens later by itself, and what is given
// up waits for it.
func (o Orders) awaitDead(ctx context.Context, s steps.Steps, g *group.Definition, on []*logs.Log) error {
	if g.MaxDeliver == 0 {
		return nil
	}
	var all []*logs.Log // one for each log
	var names []string
	for _, d := range on {
		if !slices.ContainsFunc(all, func(e *logs.Log) bool { return e.ID.Log == d.ID.Log }) {
			all, names = append(all, d), append(names, string(d.ID.Log+deadSuffix))
		}
	}
	name, total := "have a log for what it gives up", uint64(len(all))
	s.Plan(name, total, strings.Join(names, ", ")+", in every region")
	if s.Dry {
		return nil
	}
	short, cancel := context.WithTimeout(ctx, madePatience)
	defer cancel()
	for {
		open, note, settled := sayDead(o.Config.Region, o.deadNews(all), o.Regions.Silent())
		s.Report(admin.Step{Name: name, State: admin.StepRunning, Done: open, Total: total, Note: note})
		if settled || !sleep.For(short, madePause) {
			s.Report(admin.Step{Name: name, State: admin.StepDone, Done: open, Total: total, Note: note})
			return context.Cause(ctx)
		}
	}
}

// deadNews is how far this region is with one log for what groups give up.
type deadNews struct {
	log     geo.LogName
	open    bool
	regions []geo.Region // that keep it
	awaits  []geo.Region // that have to tell before it opens, as far as is known
	until   time.Time    // when it opens without them; zero where that is not known
}

// deadNews tells of the logs for what groups give up of these.
func (o Orders) deadNews(on []*logs.Log) (all []deadNews) {
	for _, d := range on {
		news := deadNews{log: d.ID.Log + deadSuffix, regions: d.Config.Regions}
		if dead := o.deadLog(d.ID.Log); dead != nil {
			now := dead.Now()
			news.open = now.Open
			if o := now.Opening; o != nil {
				news.awaits, news.until = o.Silent, o.Until
			}
		}
		all = append(all, news)
	}
	return all
}

// sayDead tells a person how many of the logs are open here, and what they wait for. It is
// settled when nobody but silent regions could change that.
func sayDead(here geo.Region, all []deadNews, silent []geo.Region) (open uint64, note string, settled bool) {
	settled = true
	var parts []string
	var away []geo.Region
	for _, l := range all {
		parts = append(parts, l.say(here))
		if l.open {
			open++
		} else if len(l.awaits) == 0 || slices.ContainsFunc(l.awaits, func(r geo.Region) bool { return !slices.Contains(silent, r) }) {
			settled = false
		}
		for _, r := range l.regions {
			if r != here && slices.Contains(silent, r) && !slices.Contains(away, r) {
				away = append(away, r)
			}
		}
	}
	if len(away) > 0 {
		parts = append(parts, "no answer from "+geo.Names(away)+", where it is made on return unless it was before")
	}
	return open, strings.Join(parts, "; "), settled
}

func (l *deadNews) say(here geo.Region) string {
	switch {
	case l.open:
		return fmt.Sprintf("%s is open in %s", l.log, here)
	case len(l.awaits) == 0:
		return fmt.Sprintf("%s is being made in %s", l.log, here)
	}
	text := fmt.Sprintf("%s in %s waits for %s", l.log, here, geo.Names(l.awaits))
	if !l.until.IsZero() {
		text += ", until " + l.until.Format(time.TimeOnly) + " at most"
	}
	return text + ", and what is given up waits for it"
}

// gaveUp are logs of which a group may have given entries up before an order changes it to g,
// which does so no more.
func (o Orders) gaveUp(known, g *group.Definition) (logs []geo.LogName) {
	configured := o.DeadLogs.now().Logs
	for i := range configured {
		log := &configured[i]
		if known != nil && known.GivesUp(log.Name, log.Topics) && !g.GivesUp(log.Name, log.Topics) {
			logs = append(logs, log.Name)
		}
	}
	return logs
}
