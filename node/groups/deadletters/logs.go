package deadletters

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"

	"geomq/admin"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/node/logs"
)

const (
	Suffix       = configs.DeadLetterSuffix
	subjectStart = "dead-letters."
)

// Where groups may give entries up of a log, there is one for them, with the same settings.
// It needs no configuration: all regions know the definitions of groups, and each node
// concludes the same from them. Who wants other settings writes the log into the
// configuration, which counts then.

// Logs are those that no configuration names. None is taken out while the node runs.
type Logs struct {
	now func() *configs.Config
	log *slog.Logger

	mu   sync.Mutex    // guards what follows
	logs []configs.Log // is replaced, never changed
}

// NewLogs has none yet. now is the configuration as it has changed since the start.
func NewLogs(now func() *configs.Config, log *slog.Logger) *Logs {
	return &Logs{now: now, log: log}
}

// All are those that there are by now.
func (l *Logs) All() []configs.Log {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.logs
}

// add reports whether the log is new. A known log takes over the settings that a reload can change.
func (l *Logs) add(log configs.Log) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if at := slices.IndexFunc(l.logs, func(k configs.Log) bool { return k.Name == log.Name }); at >= 0 {
		l.logs = slices.Clone(l.logs)
		l.logs[at].Retention, l.logs[at].DedupeWindow = log.Retention, log.DedupeWindow
		return false
	}
	l.logs = append(slices.Clip(l.logs), log)
	return true
}

// Provide has a log for dead letters wherever a group that is known may need one, or a message may wait for the
// word of a producer who is gone, and returns those that are new. One that was needed once stays, with what is in it.
func (l *Logs) Provide(definitions []*group.Definition) (more []configs.Log) {
	cfg := l.now()
	for i := range cfg.Logs {
		log := &cfg.Logs[i]
		if IsLog(log) || log.Later == 0 && !slices.ContainsFunc(definitions, func(g *group.Definition) bool { return g.GivesUp(log.Name, log.Topics) }) {
			continue
		}
		dead, configured, err := logOf(cfg, log)
		if err != nil {
			l.log.Error("there is no log for what consumer groups give up", "log", log.Name, "error", err)
		}
		if !configured && err == nil && l.add(dead) {
			more = append(more, dead)
		}
	}
	return more
}

// logOf is the log for what groups give up of log, as a configuration would have it. The
// error says why it can't be.
func logOf(cfg *configs.Config, log *configs.Log) (dead configs.Log, configured bool, err error) {
	name := log.Name + Suffix
	at := slices.IndexFunc(cfg.Logs, func(l configs.Log) bool { return l.Name == name && takes(&l, log.Name) })
	if at >= 0 {
		return cfg.Logs[at], true, nil
	}
	dead = *log
	dead.Name, dead.Topics, dead.Key, dead.View, dead.Later, dead.MaxUnreplicated.Entries = name, []geo.Topic{topicOf(log.Name)}, configs.Key{}, false, 0, 0
	dead.Aliases, dead.Broadcast = nil, false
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

// topicOf is under which subjects the dead letters of a log are published.
func topicOf(log geo.LogName) geo.Topic { return geo.Topic(subjectStart + string(log) + ".>") }

func takes(l *configs.Log, log geo.LogName) bool {
	subject := subjectStart + string(log) + ".x.x"
	return slices.ContainsFunc(l.Topics, func(t geo.Topic) bool { return t.Matches(subject) })
}

// IsLog tells whether a log is for dead letters.
func IsLog(l *configs.Log) bool {
	log, is := strings.CutSuffix(string(l.Name), Suffix)
	return is && takes(l, geo.LogName(log))
}

// Check refuses a group that could give entries up with nowhere to put them.
func (k *Keeper) Check(g *group.Definition, on []*logs.Log) error {
	if g.MaxDeliver == 0 {
		return nil
	}
	more := 0
	for i, d := range on {
		if IsLog(&d.Config) {
			return fmt.Errorf("%w: %s has dead letters, which can't be given up again: leave out the limit of deliveries", admin.ErrRefused, d.ID.Log)
		}
		if _, _, err := logOf(k.Made.now(), &d.Config); err != nil {
			return fmt.Errorf("%w: what the group gives up of %s needs a log %s%s with the topic %s, and the configuration does not allow it: %w",
				admin.ErrRefused, d.ID.Log, d.ID.Log, Suffix, topicOf(d.ID.Log), err)
		}
		if k.Log(d.ID.Log) == nil && !slices.ContainsFunc(on[:i], func(e *logs.Log) bool { return e.ID.Log == d.ID.Log }) {
			more++
		}
	}
	if why := k.Full(more); why != "" {
		return fmt.Errorf("%w: what the group gives up needs %d more logs, and %s: leave out the limit of deliveries", admin.ErrRefused, more, why)
	}
	return nil
}

// GaveUp are logs of which a group may have given entries up before an order changes it to g,
// which does so no more.
func (k *Keeper) GaveUp(known, g *group.Definition) (logs []geo.LogName) {
	configured := k.Made.now().Logs
	for i := range configured {
		log := &configured[i]
		if known != nil && known.GivesUp(log.Name, log.Topics) && !g.GivesUp(log.Name, log.Topics) {
			logs = append(logs, log.Name)
		}
	}
	return logs
}
