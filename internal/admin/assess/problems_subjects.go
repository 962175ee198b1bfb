package assess

import (
	"fmt"

	"geomq/geo"
	"geomq/internal/admin/api"
)

// manyKeys is the number of keys from which a bucket is reported. They take more memory than an idle node.
const manyKeys = 1_000_000

// subjectProblems reports each bucket that has many keys in a region. Other logs keep no subjects in memory.
func subjectProblems(s *api.Status) (all []api.Problem) {
	for i := range s.Logs {
		l := &s.Logs[i]
		bucket, _, isBucket := l.Log.Bucket()
		if !isBucket || l.Unknown || l.Subjects < manyKeys {
			continue
		}
		text := fmt.Sprintf("bucket %s has %.1f million keys in %s, which take about %s of memory in each copy; use fewer keys (docs/tuning.md, distinct subjects)",
			bucket, float64(l.Subjects)/1e6, l.Region, api.FormatSize(float64(l.Subjects)*geo.SubjectMemory))
		all = append(all, api.Problem{Kind: api.ProblemSubjects, Region: l.Region, Log: string(l.Log), Text: text})
	}
	return all
}
