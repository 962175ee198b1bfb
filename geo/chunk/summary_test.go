package chunk

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"geomq/geo"
	"geomq/geo/entry"
)

func summaryOf(subjects []string) Summary {
	b := NewBuilder(0, 1<<30)
	for i, subject := range subjects {
		b.Add(&entry.Entry{Offset: geo.Offset(i + 1), Subject: []byte(subject)})
	}
	b.Cut()
	return summarize(b.Pop())
}

// Subjects may have empty tokens, and tokens that look like wildcards.
func TestSummaryIsNeverWrong(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		random := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
		variety := rapid.SliceOfN(rapid.SampledFrom([]int{1, 2, 6, 500}), 1, 20).Draw(t, "variety of each token")
		tokens := func() (tokens []string) {
			for _, n := range variety[:1+random.IntN(len(variety))] {
				number := random.IntN(n)
				tokens = append(tokens, []string{"a", "b", "", "*", ">", fmt.Sprint(number)}[min(number, 5)])
			}
			return tokens
		}
		subjects := make([]string, rapid.SampledFrom([]int{1, 50, 600}).Draw(t, "count"))
		tally := NewTally(rapid.IntRange(1, 300).Draw(t, "limit"))
		for i := range subjects {
			subjects[i] = strings.Join(tokens(), ".")
			tally.Add(subjects[i], 1)
		}
		summaries := []Summary{summaryOf(subjects), tally.Summary()}
		if merged := NewTally(40); merged.AddSummary(summaryOf(subjects[:len(subjects)/8+1])) {
			if rest := subjects[len(subjects)/8+1:]; len(rest) > 0 && merged.AddSummary(summaryOf(rest)) {
				summaries = append(summaries, merged.Summary())
			}
		}
		for range 30 {
			var topics geo.Topics
			for range 1 + random.IntN(2) {
				topic := strings.Split(subjects[random.IntN(len(subjects))], ".")
				topic[random.IntN(len(topic))] = []string{"*", ">", "a", "7", topic[0]}[random.IntN(5)]
				topics = append(topics, geo.Topic(strings.Join(topic, ".")))
			}
			for _, summary := range summaries {
				if err := checkSummary(summary, subjects, topics); err != nil {
					t.Fatalf("%q: %v", topics, err)
				}
			}
		}
	})
}

func checkSummary(s Summary, subjects []string, topics geo.Topics) error {
	f := NewFilter(topics)
	var total uint64
	counts := map[string]uint64{}
	for _, subject := range subjects {
		if f.Matches(subject) != topics.Matches(subject) {
			return fmt.Errorf("the filter differs from its topics for %q", subject)
		}
		if topics.Matches(subject) {
			total++
			counts[subject]++
		}
	}
	if n, known := s.Count(f); known && n != total {
		return fmt.Errorf("counted %d, want %d", n, total)
	}
	if got, known := s.Subjects(f); known && !maps.Equal(got, counts) {
		return fmt.Errorf("got %v, want %v", got, counts)
	}
	if s.Excludes(f) && total > 0 {
		return fmt.Errorf("excludes %d entries", total)
	}
	return nil
}

func TestSummaryOfUniqueSubjectsCountsPrefixesAndExcludesAbsentOnes(t *testing.T) {
	var subjects []string
	for i := range 1000 {
		subjects = append(subjects, fmt.Sprintf("orders.%s.%d.paid", []string{"eu", "us"}[i%2], i))
	}
	s := summaryOf(subjects)
	for topic, want := range map[geo.Topic]uint64{">": 1000, "orders.eu.>": 500, "*.us.>": 500, "orders.cn.5.paid": 0, "orders.*": 0} {
		if n, known := s.Count(NewFilter(geo.Topics{topic})); !known || n != want {
			t.Errorf("%s: counted %d (%t), want %d", topic, n, known, want)
		}
	}
	for format, limit := range map[string]int{"orders.eu.%d.paid": 5, "orders.*.%d.>": 40, "*.*.*.state%d": 40} {
		missed := 0
		for i := range 1000 {
			if !s.Excludes(NewFilter(geo.Topics{geo.Topic(fmt.Sprintf(format, 1000+i))})) {
				missed++
			}
		}
		if missed > limit {
			t.Errorf("%s: %d of 1,000 absent topics are not excluded", format, missed)
		}
	}
}

func TestSummaryIsBounded(t *testing.T) {
	for _, filler := range []string{strings.Repeat("x", 1000), strings.Repeat("x.", 100)} {
		var subjects []string
		for i := range geo.BlockSize {
			subjects = append(subjects, fmt.Sprint("a.", i%100, filler, strings.Repeat(fmt.Sprint(".", i), 9)))
		}
		if size := len(summaryOf(subjects)); size > maxBloomBytes+chunkClasses*(bytesPerClass+8) {
			t.Errorf("the summary has %d bytes", size)
		}
	}
}

func FuzzSummary(f *testing.F) {
	f.Add([]byte(summarize(sample(3))), "a.1")
	f.Add([]byte(summarize(sample(200))), "*.1")
	f.Add([]byte{}, ">")
	f.Fuzz(func(t *testing.T, data []byte, topic string) {
		filter := NewFilter(geo.Topics{geo.Topic(topic)})
		n, known := Summary(data).Count(filter)
		counts, listed := Summary(data).Subjects(filter)
		if Summary(data).Excludes(filter) && (!known || n > 0 || !listed || len(counts) > 0) || len(data) == 0 && known {
			t.Errorf("counted %d (%t) and %v (%t)", n, known, counts, listed)
		}
	})
}
