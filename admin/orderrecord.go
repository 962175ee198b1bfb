package admin

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"geomq/geo"
)

// OrderRecord is what is kept of an order that was carried out, or broken off on the way.
type OrderRecord struct {
	Verb string `json:"verb"`
	// Region is the one that the order is about; of a failover, the lost one; of an order that names
	// none, the one that carried it out.
	Region geo.Region `json:"region"`
	// To is the region whose copies an order about links concerns, and Log, Name (of a group or
	// bucket) and Node are what else an order is about.
	To   geo.Region `json:"to,omitempty"`
	Log  string     `json:"log,omitempty"`
	Name string     `json:"name,omitempty"`
	Node string     `json:"node,omitempty"`
	// User gave it: a name of the users file, else what is known, such as a certificate's subject.
	User   string    `json:"user,omitempty"`
	Reason string    `json:"reason,omitempty"`
	Began  time.Time `json:"began"`
	// Seconds is how long it took, Done whether it came to its end, Text its outcome or
	// what ended it.
	Seconds float64 `json:"seconds"`
	Done    bool    `json:"done"`
	Text    string  `json:"text"`
	// Steps are those that were planned, the first 50 of them, each with how long it took.
	Steps []Step `json:"steps"`
}

// OrderKeeper is what an Operator also is that keeps records of orders. KeepOrder does not
// wait.
type OrderKeeper interface{ KeepOrder(OrderRecord) }

const (
	// keptText is how many characters of a text a record has room for, keptSteps how many steps.
	keptText  = 400
	keptSteps = 50
)

// recordOf is the record of an order that has ended, of which body is the text. There is none of one that was
// only planned, or refused before it had begun.
func recordOf(order Order, body []byte, steps []Step, text string, err error, began time.Time) (OrderRecord, bool) {
	changed := slices.ContainsFunc(steps, func(s Step) bool { return s.State != StepPlanned })
	if order.Dry() || err != nil && !changed {
		return OrderRecord{}, false
	}
	var about struct { // what it is about has the same names in all orders
		Region, From, To                geo.Region
		Log, Name, Bucket, Node, Reason string
	}
	_ = json.Unmarshal(body, &about) // it was read before
	if err != nil {
		text = err.Error()
	}
	steps = steps[:min(len(steps), keptSteps)]
	for i := range steps {
		steps[i].Note = shortened(steps[i].Note)
	}
	return OrderRecord{
		Verb: CommandOf(order), Region: cmp.Or(about.Region, about.From), To: about.To, Log: about.Log, Name: cmp.Or(about.Name, about.Bucket), Node: about.Node,
		Reason: shortened(about.Reason), Began: began.UTC(), Seconds: seconds(began), Done: err == nil, Text: shortened(text), Steps: steps,
	}, true
}

func shortened(text string) string {
	if runes := []rune(text); len(runes) > keptText {
		return string(runes[:keptText]) + "…"
	}
	return text
}

// String is the record as a sentence.
func (r OrderRecord) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s %s", r.Verb, r.about())
	if r.Reason != "" {
		fmt.Fprintf(&b, " (%s)", r.Reason)
	}
	end := "was broken off after"
	if r.Done {
		end = "was done in"
	}
	fmt.Fprintf(&b, " %s %.1f s", end, r.Seconds)
	if r.User != "" {
		fmt.Fprintf(&b, " by %s", r.User)
	}
	fmt.Fprintf(&b, ": %s", r.Text)
	var steps []string
	for _, s := range r.Steps {
		switch s.State {
		case StepDone:
			steps = append(steps, fmt.Sprintf("%s %.1f s", s.Name, s.Seconds))
		case StepPlanned:
			steps = append(steps, s.Name+" not begun")
		default:
			steps = append(steps, fmt.Sprintf("%s not done after %.1f s", s.Name, s.Seconds))
		}
	}
	if len(steps) > 0 {
		fmt.Fprintf(&b, ". Steps: %s", strings.Join(steps, ", "))
	}
	return b.String()
}

// about is what the order was about, as commands name it.
func (r OrderRecord) about() string {
	where := string(r.Region)
	if strings.HasPrefix(r.Verb, "link ") && r.To != "" {
		where += ":" + string(r.To)
	}
	thing := cmp.Or(r.Log, r.Name, r.Node)
	switch {
	case thing == "":
		return where
	case strings.HasSuffix(thing, "@"+where):
		return thing
	}
	return thing + " in " + where
}
