package lab

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"
)

// parse parses a line as an event. The key is optional.
func parse(line []byte) (Event, error) {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(line, &fields); err != nil {
		return Event{}, err
	}
	return Event{Key: text(fields[KeyField]), Body: line}, nil
}

// text returns the value of a JSON string, or any other JSON verbatim.
func text(raw json.RawMessage) string {
	var s string
	if json.Unmarshal(raw, &s) == nil {
		return s
	}
	return string(raw)
}

// vary derives event i from e for the given pass through the file. Time advances, amounts change, and each pass has its
// own users with the same distribution. An event without these fields gets a round field.
func vary(rng *rand.Rand, e Event, i, round int) Event {
	var fields map[string]json.RawMessage
	_ = json.Unmarshal(e.Body, &fields) // already validated by parse
	varied := false
	set := func(name string, other any) {
		if _, ok := fields[name]; ok {
			fields[name], varied = encoded(other), true
		}
	}
	set("time", timestamp(i))
	set("delta", rng.IntN(4000)-1000)
	set("added", rng.IntN(3000))
	set("user", text(fields["user"])+strconv.Itoa(round))
	if !varied {
		fields["round"] = encoded(round)
	}
	return Event{Key: e.Key, Body: encoded(fields)}
}

// encoded marshals v, which must be encodable.
func encoded(v any) json.RawMessage {
	raw, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return raw
}

// timestamp returns the time of event i, about two seconds after the previous one.
func timestamp(i int) string {
	nanos := int64(uint32(i)*2654435761) % 1e9 // distinct and unordered
	return time.Unix(1_700_000_000+int64(2*i), nanos).UTC().Format("2006-01-02T15:04:05.000Z")
}

var syllables = strings.Fields("ba ce di fo gu ha je ki lo mu na pe ri so tu va we xi yo zu bran cor del fen gor hal ist jor kel lum mor nor")

func word(rng *rand.Rand) string {
	var b strings.Builder
	for range 2 + rng.IntN(3) {
		b.WriteString(syllables[rng.IntN(len(syllables))])
	}
	return b.String()
}

func words(rng *rand.Rand, n int) string {
	all := make([]string, n)
	for i := range all {
		all[i] = word(rng)
	}
	return strings.Join(all, " ")
}

// generate returns synthetic event i.
func generate(rng *rand.Rand, i int) Event {
	page := words(rng, 1+rng.IntN(3))
	return Event{Key: page, Body: encoded(map[string]any{
		"time": timestamp(i), "channel": "#" + syllables[rng.IntN(12)] + ".encyclopedia", "page": page, "number": i,
		"user": word(rng) + fmt.Sprint(rng.IntN(100)), "comment": words(rng, rng.IntN(16)),
		"delta": rng.IntN(4000) - 1000, "added": rng.IntN(3000), "deleted": rng.IntN(100), "namespace": "Main",
		"isRobot": rng.IntN(3) == 0, "isMinor": rng.IntN(4) == 0, "isNew": rng.IntN(20) == 0, "isAnonymous": rng.IntN(10) == 0,
		"isUnpatrolled": rng.IntN(15) == 0, "cityName": nil, "countryIsoCode": nil, "countryName": nil, "metroCode": nil, "regionName": nil,
	})}
}
