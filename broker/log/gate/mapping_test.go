package gate

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo"
	"geomq/internal/testkit"
)

// The test compares the server's result with geo.Spread, for subjects inside and outside each topic.
func TestEverySubjectHasOneMappingIntoItsQueue(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("-short: a single goroutine has no races")
	}
	random := rand.New(rand.NewPCG(testkit.Seed(t), 1))
	topics := []geo.Topic{"orders.>", "orders.*.>", "orders", "orders.created", "a.*.b", "a.*.*", "x.*.y.>", "odd.{name}.a*b.*", "a.b.c.d.>"}
	for _, topic := range topics {
		for _, s := range []geo.Spread{{Queues: 1}, {Queues: 3}, {Queues: 4, Key: 1}, {Queues: 4, Key: 2}, {Queues: 7, Key: 3}, {Queues: 64, Key: 6}} {
			all := MappingsOf(topic, s, "Q.")
			sources := map[string]bool{}
			for _, m := range all {
				sources[m.Source] = true
			}
			if len(sources) != len(all) {
				t.Fatalf("%s over %s: duplicate source in %v", topic, s, all)
			}
			for range 300 {
				checkMappings(t, topic, s, all, someSubject(random, topic))
			}
		}
	}
}

// someSubject returns a random subject that usually matches topic.
func someSubject(random *rand.Rand, topic geo.Topic) string {
	var tokens []string
	for token := range strings.SplitSeq(string(topic), ".") {
		switch token {
		case ">":
			for range 1 + random.IntN(5) {
				tokens = append(tokens, strconv.Itoa(random.IntN(50)))
			}
		case "*":
			tokens = append(tokens, fmt.Sprintf("k-%d", random.IntN(50)))
		default:
			tokens = append(tokens, token)
		}
	}
	if random.IntN(8) == 0 {
		tokens = append(tokens, "more")
	}
	return strings.Join(tokens, ".")
}

func checkMappings(t *testing.T, topic geo.Topic, s geo.Spread, all []Mapping, subject string) {
	t.Helper()
	var mapped []string
	for _, m := range all {
		if !geo.Topic(m.Source).Matches(subject) {
			continue
		}
		if len(m.Destinations) != 1 {
			t.Fatalf("%s over %s: %v", topic, s, m)
		}
		if err := server.ValidateMapping(m.Source, m.Destinations[0]); err != nil {
			t.Fatalf("%s over %s: %v: %v", topic, s, m, err)
		}
		transform, err := server.NewSubjectTransform(m.Source, m.Destinations[0])
		if err != nil {
			t.Fatal(err)
		}
		mapped = append(mapped, transform.TransformSubject(subject))
	}
	if !topic.Matches(subject) {
		if len(mapped) > 0 {
			t.Fatalf("%s does not match %s but is mapped to %v", subject, topic, mapped)
		}
		return
	}
	if len(mapped) != 1 {
		t.Fatalf("%s of %s over %s is mapped to %v", subject, topic, s, mapped)
	}
	queue, rest, _ := strings.Cut(strings.TrimPrefix(mapped[0], "Q."), "."+QueueInfix)
	number, err := strconv.Atoi(queue)
	if err != nil || number < 0 || number >= s.Queues || rest != subject {
		t.Fatalf("%s of %s over %s is mapped to %v", subject, topic, s, mapped)
	}
	if want, keyed := s.Of(subject); keyed && want != geo.Queue(number) {
		t.Fatalf("%s of %s over %s is mapped to queue %d, want %d", subject, topic, s, number, want)
	}
}
