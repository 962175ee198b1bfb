package chaos

// Takeover is what a region with double write has reported after its master was destroyed with its disk, while its slave ran.
type Takeover struct {
	// Alone is set if the voters had on record that the master continued alone.
	Alone bool
	// LossReported is set if the status shows a possible loss.
	LossReported bool
}

// checkTakeover checks I18: the slave has every acknowledged message, unless a period alone was recorded. It reports a possible
// loss in exactly that case.
func (ev *evaluation) checkTakeover(t Takeover) {
	lost := ev.account.Lost.Len()
	if lost > 0 && !t.Alone {
		ev.broken.add("I18 lost", "I18: %d acknowledged messages were lost with the master, at offsets %v, but no period alone was recorded", lost, ev.account.Lost)
	}
	if t.Alone && !t.LossReported {
		ev.broken.add("I18 unreported", "I18: the master was alone and %d acknowledged messages were lost with it, but no possible loss is reported", lost)
	}
	if lost == 0 && !t.Alone && t.LossReported {
		ev.broken.add("I18 reported", "I18: a possible loss is reported, although double write was in force")
	}
}
