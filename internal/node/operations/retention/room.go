package retention

import (
	"fmt"
	"math"
	"strconv"
	"sync"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/admin/api"
)

// ample stands for the room on a disk that is less than half full, or unknown.
const ample = math.MaxInt64

// rooms has the room that each node has last recorded.
type rooms struct {
	mu     sync.Mutex
	byNode map[nodeName]uint64
}

type nodeName struct {
	region geo.Region
	node   string
}

func (r *rooms) read(record control.Record) {
	room, err := strconv.ParseUint(string(record.Payload), 10, 64)
	if err != nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byNode == nil {
		r.byNode = map[nodeName]uint64{}
	}
	r.byNode[nodeName{record.Region, record.Node}] = room
}

func (r *rooms) of(region geo.Region, node string) uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if room, known := r.byNode[nodeName{region, node}]; known {
		return room
	}
	return ample
}

// roomOn returns the bytes that a disk can take before its replicas stop.
func roomOn(disk api.Disk) uint64 {
	if disk.Total == 0 {
		return ample
	}
	return disk.Free - min(disk.Free, disk.Total/100*uint64(disk.StopReplicas))
}

// recordRoom records the node's room whenever that has halved or doubled.
func (s *Service) recordRoom() {
	disk := s.Disk.Now()
	room := roomOn(disk)
	recorded := s.rooms.of(s.Config.Region, s.Config.Node)
	if recorded == ample && disk.Free > disk.Total/2 {
		return
	}
	isSimilar := room/2 <= recorded && recorded/2 <= room
	if isSimilar || s.CheckMayDefine() != nil {
		return
	}
	r := control.Record{
		Kind: control.DiskRoom, Key: string(control.DiskRoom) + "/" + s.Config.Node, Region: s.Config.Region, Node: s.Config.Node,
		Text: fmt.Sprintf("the disk of %s has room for %d bytes", s.Config.Node, room), Payload: control.Payload(strconv.FormatUint(room, 10)),
	}
	s.Events.Record(r)
	s.rooms.read(r)
}

// smallestRoom returns the running node of some regions that has the least room.
func (s *Service) smallestRoom(regions []geo.Region) (node string, room uint64) {
	node = s.Config.Node
	room = roomOn(s.Disk.Now())
	for _, region := range regions {
		for _, other := range s.Gossip.Region(region) {
			isSelf := region == s.Config.Region && other.Name == s.Config.Node
			if theirs := s.rooms.of(region, other.Name); theirs < room && !isSelf {
				node = other.Name
				room = theirs
			}
		}
	}
	return node, room
}
