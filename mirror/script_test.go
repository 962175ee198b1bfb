package mirror

import (
	"fmt"
	"strings"
	"testing"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/testkit/script"
)

// TestSinkScripts and TestSourceScripts run testdata/*/*.txt.
func TestSinkScripts(t *testing.T) {
	playAll(t, "sink", func() player { return &sinkPlayer{} })
}

func TestSourceScripts(t *testing.T) {
	playAll(t, "source", func() player { return &sourcePlayer{machine: NewSource()} })
}

type player interface{ play(line words) []Action }

func playAll(t *testing.T, dir string, begin func() player) {
	script.Play(t, dir, func() script.Handler {
		p := begin()
		return func(line script.Line) (done []string) {
			for _, action := range p.play(words{line}) {
				done = append(done, describe(action))
			}
			return done
		}
	})
}

// words is a line of a script.
type words struct{ script.Line }

// digest returns a Digest that starts with the given letters, or nil if there are none.
func (w words) digest(name string) *entry.Digest {
	text := w.Text(name, "")
	if text == "" {
		return nil
	}
	var d entry.Digest
	copy(d[:], text)
	return &d
}

// span reads "11..14".
func span(text string) (first geo.Offset, count uint32) {
	r := script.Range(text)
	return r.First, uint32(r.Len())
}

func (w words) frame(word int) *Frame {
	first, count := span(w.At(word))
	return &Frame{First: first, Count: count, Raw: uint32(w.Number("raw", 100)), Codec: Zstd}
}

// message reads a message of either side.
func (w words) message() Message {
	session := Session(w.Number("session", 7))
	head := Head{First: w.Offset("first", 1), Last: w.Offset("last", 0)}
	switch w.At(0) {
	case "welcome":
		return &Welcome{Session: session, Version: int(w.Number("version", Version)), Holder: geo.Region(w.Text("holder", "us-east")), From: w.Offset("from", 1), Head: head,
			Codec: w.Text("codec", "zstd"), Epochs: w.Epochs("epochs"), Feedback: w.Text("feedback", "yes") == "yes"}
	case "refusal":
		return &Refusal{Session: session, Cause: Cause(w.At(1)), Text: w.From(2), Denied: w.Text("denied", "") != ""}
	case "frame":
		f := w.frame(2)
		f.Session, f.Number = session, script.Number(w.At(1))
		return f
	case "seal":
		block := script.Number(w.At(1))
		return &SealNote{Session: session, From: geo.Block(w.Number("from", block)), Seal: geo.Seal{Block: geo.Block(block)}}
	case "beat":
		return &Beat{Session: session, Frames: w.Number("frames", 0), Sealed: geo.Block(w.Number("sealed", 0)), Head: head}
	case "credit":
		return &Credit{Session: session, Granted: w.Number("granted", 0), Applied: w.Offset("applied", 0)}
	case "hole":
		first, count := span(w.At(2))
		return &Hole{Session: session, Number: script.Number(w.At(1)), First: first, Last: first + geo.Offset(count) - 1, Why: w.why()}
	case "deletion":
		return &DeletionNote{Session: session, Number: script.Number(w.At(1)), Deletion: deletions(w.At(2))[0]}
	case "bye":
		return &Bye{Session: session, Cause: Cause(w.At(1))}
	case "hello":
		return w.hello(session)
	}
	panic("no event " + w.At(0))
}

func (w words) why() Why {
	for why := range whyNames {
		if whyNames[why] == w.Text("why", "epochs") {
			return Why(why)
		}
	}
	panic("no reason for a hole: " + w.Text("why", ""))
}

// deletions reads "1:12+13,2:40": numbers, each with the offsets it names.
func deletions(text string) (all []geo.Deletion) {
	if text == "" {
		return nil
	}
	for part := range strings.SplitSeq(text, ",") {
		number, offsets, ok := strings.Cut(part, ":")
		if !ok {
			panic("no deletion: " + part)
		}
		d := geo.Deletion{Number: script.Number(number)}
		for o := range strings.SplitSeq(offsets, "+") {
			d.Offsets = append(d.Offsets, geo.Offset(script.Number(o)))
			d.Digests = append(d.Digests, [16]byte{1})
		}
		d.Block = geo.BlockOf(d.Offsets[0])
		all = append(all, d)
	}
	return all
}

// deleted returns the offsets that the deletions name, and the number of the last deletion.
func (w words) deleted() (offsets Offsets, number uint64) {
	for _, d := range deletions(w.Text("deleted", "")) {
		for _, o := range d.Offsets {
			offsets.add(o)
		}
		number = d.Number
	}
	return offsets, number
}

func (w words) hello(session Session) *Hello {
	h := &Hello{Session: session, MinVersion: int(w.Number("min", Version)), MaxVersion: int(w.Number("max", Version)), Log: w.Text("log", "ORDERS@us-east"), To: "eu-west",
		From: w.Offset("from", 0), Last: w.digest("digest"), Unsealed: geo.Block(w.Number("unsealed", 0)), Credit: w.Number("credit", 1000), MaxEntry: int64(w.Number("max_entry", 0)),
		Frame: int(w.Number("frame", 65536)), Codecs: strings.Split(w.Text("codecs", "zstd"), ","), Heartbeat: w.Duration("heartbeat", "1s"), Deletions: w.Number("deletions", 0), Gaps: w.Ranges("gaps"),
		SkipsExpired: w.Text("skips_expired", "yes") == "yes"}
	if h.From > 0 {
		h.Epochs = w.Epochs("epochs")
	}
	return h
}

// common parses the events that both state machines accept.
func (w words) common() Event {
	switch w.At(0) {
	case "tick":
		return Tick{script.Duration(w.At(1))}
	case "fail":
		return Failed{Cause(w.At(1)), w.From(2)}
	}
	return Received{w.message()}
}

type sinkPlayer struct{ machine *Sink }

func (p *sinkPlayer) play(line words) []Action {
	switch line.At(0) {
	case "sink":
		log, err := geo.ParseCommitLog(line.Text("log", "ORDERS@us-east"))
		if err != nil {
			panic(err)
		}
		allowance := Allowance{First: line.Number("first", 0), PerSec: line.Number("rate", 0)}
		var path *pace
		if line.Text("path", "") != "" {
			path = new(pace)
		}
		p.machine = NewSink(SinkConfig{Pace: path, Allowance: allowance, Session: 7, Log: log, To: "eu-west", Credit: line.Number("credit", 1000), Frame: 65536,
			Codecs: []string{"zstd"}, Heartbeat: line.Duration("heartbeat", "1s"), Answer: line.Duration("answer", "800ms")})
		return nil
	case "start":
		initial := ReplicaState{}
		if len(line.Words) == 1 { // not "start new"
			initial = ReplicaState{Exists: true, Last: line.Offset("last", 0), Digest: line.digest("digest"), Epochs: line.Epochs("epochs"), Unsealed: geo.Block(line.Number("unsealed", 0)),
				Gaps: line.Ranges("gaps"), Surplus: line.Text("surplus", "") != ""}
			initial.Deleted, initial.Deletions = line.deleted()
		}
		return p.machine.Step(Start{initial})
	case "renewed":
		return p.machine.Step(Renewed{})
	case "allowed":
		return p.machine.Step(Allowed{line.Number("paid", 0), Allowance{First: line.Number("first", 0), PerSec: line.Number("rate", 0)}})
	case "borrowed":
		return p.machine.Step(CreditBorrowed{script.Number(line.At(1))})
	case "retuned":
		return p.machine.Step(Retuned{})
	case "applied":
		return p.machine.Step(Applied{geo.Offset(script.Number(line.At(1))), line.Number("deletions", 0)})
	}
	return p.machine.Step(line.common())
}

type sourcePlayer struct {
	machine *Source
	hello   *Hello
}

func (p *sourcePlayer) play(line words) []Action {
	switch line.At(0) {
	case "asked":
		p.hello = line.hello(Session(line.Number("session", 7)))
		return nil
	case "held":
		held := Held{Region: geo.Region(line.Text("in", "us-east")), MaxEntry: int64(line.Number("max_entry", 0))}
		switch line.Words = append(line.Words, ""); line.At(1) {
		case "nothing":
		case "denied":
			held.Denied = "not for eu-west"
		case "unknown":
			held.Problem = "the broker is down"
		default:
			held.Exists, held.Extent, held.Digest = true, line.extent(), line.digest("digest")
			held.Deleted, held.LastDeletion = line.deleted()
			for _, d := range deletions(line.Text("deleted", "")) {
				if d.Number > p.hello.Deletions {
					held.Deletions = append(held.Deletions, d)
				}
			}
		}
		return p.machine.Step(Opened{p.hello, held})
	case "packed":
		return p.machine.Step(Packed{line.frame(1)})
	case "headed":
		return p.machine.Step(Headed{Extent: line.extent(), Deletions: deletions(line.Text("deleted", ""))})
	case "batches":
		return p.machine.Step(BatchesRead{script.Number(line.At(1))})
	case "sealed":
		var seals []geo.Seal
		for _, block := range line.Words[1:] {
			seals = append(seals, geo.Seal{Block: geo.Block(script.Number(block))})
		}
		return p.machine.Step(Sealed{seals})
	}
	return p.machine.Step(line.common())
}

func (w words) extent() geo.Extent {
	return geo.Extent{First: w.Offset("first", 1), Last: w.Offset("last", 0), Epochs: w.Epochs("epochs")}
}

func describe(action Action) string {
	switch a := action.(type) {
	case Send:
		return "send " + describeMessage(a.Message)
	case End:
		return fmt.Sprintf("end %s: %s", a.Cause, a.Text)
	case Adopt:
		if !a.Exists {
			return fmt.Sprintf("create replica from=%d epochs=%s", a.From, a.Epochs)
		}
		text := fmt.Sprintf("open replica from=%d epochs=%s", a.From, a.Epochs)
		if a.Mend {
			text += " repairing it"
		}
		return text
	case Renew:
		return fmt.Sprintf("renew epochs=%s retire=%s last=%d", a.Epochs, a.Retire, a.Last)
	case Apply:
		text := fmt.Sprintf("apply %d..%d skip=%d", a.Frame.First, a.Frame.Last(), a.Skip)
		for _, r := range a.Without {
			text += fmt.Sprintf(" without=%s", r)
		}
		return text
	case Leave:
		return fmt.Sprintf("leave %d..%d why=%s", a.First, a.Last, a.Why)
	case Delete:
		return fmt.Sprintf("delete %d: %v", a.Deletion.Number, a.Deletion.Offsets)
	case Check:
		return fmt.Sprintf("check block %d", a.Seal.Block)
	case Trim:
		return fmt.Sprintf("trim before %d", a.First)
	case Read:
		return fmt.Sprintf("read from=%d codec=%s frame=%d", a.From, a.Codec, a.Frame)
	case Look:
		if a.After > 0 {
			return fmt.Sprintf("look, deletions after %d", a.After)
		}
		return "look"
	case Seek:
		return fmt.Sprintf("seek seals %d..%d", a.First, a.Last)
	}
	return fmt.Sprintf("%T", action)
}

func describeMessage(m Message) string {
	switch m := m.(type) {
	case *Hello:
		text := fmt.Sprintf("hello %s to=%s from=%d unsealed=%d epochs=%s credit=%d", m.Log, m.To, m.From, m.Unsealed, m.Epochs, m.Credit)
		if m.Last != nil {
			text += " digest=" + strings.TrimRight(string(m.Last[:]), "\x00")
		}
		if m.Deletions > 0 {
			text += fmt.Sprintf(" deletions=%d", m.Deletions)
		}
		if len(m.Gaps) > 0 {
			text += fmt.Sprintf(" gaps=%v", m.Gaps)
		}
		return text
	case *Welcome:
		return fmt.Sprintf("welcome version=%d from=%d first=%d last=%d codec=%s epochs=%s", m.Version, m.From, m.Head.First, m.Head.Last, m.Codec, m.Epochs)
	case *Refusal:
		text := fmt.Sprintf("refusal %s: %s", m.Cause, m.Text)
		if m.Denied {
			text += " denied"
		}
		return text
	case *Frame:
		return fmt.Sprintf("frame %d: %d..%d raw=%d session=%d", m.Number, m.First, m.Last(), m.Raw, m.Session)
	case *Hole:
		return fmt.Sprintf("hole %d: %d..%d why=%s session=%d", m.Number, m.First, m.Last, m.Why, m.Session)
	case *DeletionNote:
		return fmt.Sprintf("deletion %d: number %d of %v session=%d", m.Number, m.Deletion.Number, m.Deletion.Offsets, m.Session)
	case *SealNote:
		return fmt.Sprintf("seal %d from=%d", m.Seal.Block, m.From)
	case *Beat:
		return fmt.Sprintf("beat frames=%d sealed=%d first=%d last=%d", m.Frames, m.Sealed, m.Head.First, m.Head.Last)
	case *Credit:
		return fmt.Sprintf("credit granted=%d applied=%d", m.Granted, m.Applied)
	case *resize:
		return fmt.Sprintf("resize credit=%d frame=%d", m.credit, m.frame)
	case *Bye:
		return fmt.Sprintf("bye %s", m.Cause)
	}
	return fmt.Sprintf("%T", m)
}
