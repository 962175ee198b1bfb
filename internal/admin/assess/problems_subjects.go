package assess

import (
	"fmt"

	"geomq/geo"
	"geomq/internal/admin/api"
)

// manySubjects is the number of distinct subjects from which a log is reported. They take more memory than an idle node.
const manySubjects = 1_000_000

// subjectProblems reports each log that has many distinct subjects in a region. Every stream has its own subject index,
// so the counts of all origins and queues add up.
func subjectProblems(s *api.Status) (all []api.Problem) {
	type holding struct {
		log    geo.LogName
		region geo.Region
	}
	counts := map[holding]uint64{}
	for i := range s.Logs {
		if l := &s.Logs[i]; !l.Log.Internal() && !l.Unknown {
			counts[holding{l.Log, l.Region}] += l.Subjects
		}
	}
	for i := range s.Logs {
		h := holding{s.Logs[i].Log, s.Logs[i].Region}
		count := counts[h]
		if count < manySubjects {
			continue
		}
		delete(counts, h)
		remedy := "move the key from the subject to a header, or shorten the retention"
		if _, _, is := h.log.Bucket(); is {
			remedy = "each key of a bucket is a subject, so use fewer keys"
		}
		all = append(all, api.Problem{Kind: api.ProblemSubjects, Region: h.region, Log: string(h.log), Text: fmt.Sprintf(
			"%s has %.1f million distinct subjects in %s, which take about %s of memory in each copy and slow down a start after a crash; %s (docs/tuning.md, distinct subjects)",
			h.log, float64(count)/1e6, h.region, api.FormatSize(float64(count)*geo.SubjectMemory), remedy)})
	}
	return all
}
