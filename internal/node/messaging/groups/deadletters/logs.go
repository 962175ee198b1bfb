package deadletters

import (
	"fmt"
	"log/slog"
	"slices"
	"sync"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/logs"
)

// Every log from which a group may dead-letter messages gets an implicit dead-letter log with the same settings. It
// needs no configuration, because every node derives it from the group definitions. A configured log of that name takes
// precedence.

// Logs holds the implicit dead-letter logs. None is removed while the node runs.
type Logs struct {
	now func() *configs.Config
	log *slog.Logger

	mu   sync.Mutex    // guards logs
	logs []configs.Log // copy on write
}

// NewLogs returns an empty set. now returns the current configuration.
func NewLogs(now func() *configs.Config, log *slog.Logger) *Logs {
	return &Logs{now: now, log: log}
}

// All returns the implicit logs.
func (l *Logs) All() []configs.Log {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.logs
}

// Sources returns the configured logs, from which groups may dead-letter.
func (l *Logs) Sources() []configs.Log { return l.now().Logs }

// add reports whether the log is new. A known log takes over the settings that a reload can change.
func (l *Logs) add(log configs.Log) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if at := slices.IndexFunc(l.logs, func(k configs.Log) bool { return k.Name == log.Name }); at >= 0 {
		l.logs = slices.Clone(l.logs)
		l.logs[at].Retention = log.Retention
		l.logs[at].DedupeWindow = log.DedupeWindow
		l.logs[at].Regions = log.Regions
		return false
	}
	l.logs = append(slices.Clip(l.logs), log)
	return true
}

// Ensure adds a dead-letter log for each log that has a group with a delivery limit, or that accepts transactions, and
// returns the new ones. A log is kept, and follows its source's settings, even when it is no longer needed.
func (l *Logs) Ensure(definitions []*group.Definition) (more []configs.Log) {
	cfg := l.now()
	for i := range cfg.Logs {
		log := &cfg.Logs[i]
		needed := log.Later > 0 || slices.ContainsFunc(definitions, func(g *group.Definition) bool { return g.MayDeadLetter(log.Name, log.Topics) })
		known := slices.ContainsFunc(l.All(), func(dead configs.Log) bool { return dead.Name == log.Name.DeadLetterLog() })
		if IsLog(log) || (!needed && !known) {
			continue
		}
		dead, configured, err := logOf(cfg, log)
		if err != nil {
			l.log.Error("cannot create a dead-letter log", "log", log.Name, "error", err)
		}
		if !configured && err == nil && l.add(dead) {
			more = append(more, dead)
		}
	}
	return more
}

// logOf returns the configuration of log's dead-letter log, or an error if it would be invalid.
func logOf(cfg *configs.Config, log *configs.Log) (dead configs.Log, configured bool, err error) {
	name := log.Name.DeadLetterLog()
	at := slices.IndexFunc(cfg.Logs, func(l configs.Log) bool { return l.Name == name && takes(&l, log.Name) })
	if at >= 0 {
		return cfg.Logs[at], true, nil
	}
	dead = *log
	dead.Name = name
	dead.Topics = []geo.Topic{topicOf(log.Name)}
	dead.Key = configs.Key{}
	dead.View = false
	dead.Later = 0
	dead.MaxUnreplicated.Entries = 0
	dead.Aliases = nil
	dead.Broadcast = false
	dead.Confirm = configs.Confirm{}         // the original stays in its log
	if log.Mode != configs.ModeMultiMaster { // a multi-master log needs several queues
		dead.Queues = 1
	}
	next := *cfg
	next.Logs = append(slices.Clone(cfg.Logs), dead)
	if problems := next.Validate(); len(problems) > 0 {
		return dead, false, problems
	}
	return dead, false, nil
}

// topicOf returns the topic of a log's dead letters.
func topicOf(log geo.LogName) geo.Topic { return geo.Topic(geo.DeadLetterPrefix + string(log) + ".>") }

func takes(l *configs.Log, log geo.LogName) bool {
	subject := geo.DeadLetterPrefix + string(log) + ".x.x"
	return slices.ContainsFunc(l.Topics, func(t geo.Topic) bool { return t.Matches(subject) })
}

// IsLog reports whether l is a dead-letter log.
func IsLog(l *configs.Log) bool {
	log, is := l.Name.CutDeadLetter()
	return is && takes(l, log)
}

// Check returns an error if g needs a dead-letter log that cannot be created.
func (st *Store) Check(g *group.Definition, on []*logs.Log) error {
	if g.MaxDeliver == 0 {
		return nil
	}
	more := 0
	for i, log := range on {
		if IsLog(&log.Config) {
			return fmt.Errorf("%w: %s holds dead letters, which cannot be dead-lettered again: omit the delivery limit", api.ErrRefused, log.ID.Log)
		}
		if _, _, err := logOf(st.Logs.now(), log.Current()); err != nil {
			return fmt.Errorf("%w: dead letters from %s need a log %s with the topic %s, which the configuration does not allow: %w",
				api.ErrRefused, log.ID.Log, log.ID.Log.DeadLetterLog(), topicOf(log.ID.Log), err)
		}
		if st.Log(log.ID.Log) == nil && !slices.ContainsFunc(on[:i], func(e *logs.Log) bool { return e.ID.Log == log.ID.Log }) {
			more++
		}
	}
	if why := st.Role.Full(more); why != "" {
		return fmt.Errorf("%w: the group's dead letters need %d more logs, and %s: omit the delivery limit", api.ErrRefused, more, why)
	}
	return nil
}

// FormerSources returns the logs from which the known definition dead-letters messages and its replacement g does not.
func (st *Store) FormerSources(known, g *group.Definition) (logs []geo.LogName) {
	configured := st.Logs.now().Logs
	for i := range configured {
		log := &configured[i]
		if known != nil && known.MayDeadLetter(log.Name, log.Topics) && !g.MayDeadLetter(log.Name, log.Topics) {
			logs = append(logs, log.Name)
		}
	}
	return logs
}
