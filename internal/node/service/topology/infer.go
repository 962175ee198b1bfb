package topology

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"

	"geomq/broker/log/logdef"
	"geomq/broker/log/logstore"
	"geomq/broker/server/datadir"
	"geomq/broker/upgrade"
	"geomq/configs"
	"geomq/geo"
)

// infer returns the settings of a directory that has no record. Those for which it has no evidence are taken from cfg.
func infer(cfg *configs.Config) record {
	r := recordOf(cfg)
	r.Modes = storedModes(cfg)
	name, routes := lastServer(cfg.Data)
	// A single broker that an earlier release has tried to run in a cluster keeps Raft groups. Without a quorum, it got only
	// the meta group.
	ranAlone := name != "" && routes == 0
	groups := len(datadir.Groups(cfg.Data))
	joined := groups > 1 || r.Kind == cluster || exists(filepath.Join(logstore.Dir(cfg.Data), "control")) // the shard of all brokers
	// Otherwise it was restored, perhaps from another topology.
	hasRun := exists(filepath.Join(cfg.Data, "running"))
	switch {
	case joined && routes > 0:
		r.Kind = cluster
		r.Node = name
		r.Brokers += routes - len(cfg.Broker.Routes)
	case joined && groups > 0 && !ranAlone:
		r.Kind = cluster
	case exists(filepath.Join(cfg.Data, "master")) && (r.Kind != single || !decidedQueuesAlone(cfg.Data)):
		r.Kind = masterSlave
	case r.Kind == cluster || (hasRun && decidedQueuesAlone(cfg.Data)):
		r.Kind = single
	}
	return r
}

var serverName = regexp.MustCompile(`^server_name: "(.+)"\n`)

// lastServer returns the name and the number of routes with which the server last ran. A restored directory has neither.
func lastServer(data string) (name string, routes int) {
	text, _ := os.ReadFile(datadir.ServerConfig(data)) // the file may be deleted
	match := serverName.FindSubmatch(text)
	if match == nil {
		return "", 0
	}
	return string(match[1]), bytes.Count(text, []byte("nats-route://"))
}

var firstQueues = regexp.MustCompile(`geomq\.j\.[\w-]+%2F0`)

// decidedQueuesAlone reports whether a node has recorded a log's first number of queues, which a master or slave never does.
// The absence of the file "master" proves nothing, because a change of broker.nodes removes it.
func decidedQueuesAlone(data string) bool {
	records, _ := os.ReadFile(filepath.Join(datadir.Stream(data, "GEOMQ-QUEUES"), "msgs", "1.blk")) // otherwise there is no evidence
	return firstQueues.Match(records)
}

// storedModes returns the modes that the streams of the region's own logs show. Closed queues may still have a mode that
// was changed under an earlier release, so one stream with the configured mode decides.
func storedModes(cfg *configs.Config) map[geo.LogName]configs.Mode {
	configured := recordOf(cfg).Modes
	modes := map[geo.LogName]configs.Mode{}
	definitions, _ := upgrade.Definitions(cfg.Data) // otherwise there is no evidence
	for id, stored := range definitions {
		if id.Origin != cfg.Region || modes[id.Log] == configured[id.Log] {
			continue
		}
		switch {
		case stored.Replicas > 1:
			modes[id.Log] = configs.ModeSync
		case logdef.HomeOf(stored.Placement) != "":
			modes[id.Log] = configs.ModeMultiMaster
		}
	}
	return modes
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
