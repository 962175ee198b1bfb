package broker

import (
	"geomq/broker/consume/partapi"
	"geomq/geo"
)

// serveParts starts to serve the queries of other brokers, and the direct gets of the parts that have not been opened yet.
func (b *Broker) serveParts() error {
	for _, id := range b.store.Parts() {
		if err := b.directGets.Add(id); err != nil {
			return err
		}
	}
	if !b.cfg.clustered() {
		return nil
	}
	return b.reader.Serve(b.cfg.Name)
}

// directGetSubjects returns the subjects of the direct gets for the parts in the data directory.
func (b *Broker) directGetSubjects() (subjects []string) {
	for _, id := range b.store.Parts() {
		if partapi.HasDirectGets(id) {
			subjects = append(subjects, partapi.Subjects(id.Stream())...)
		}
	}
	return subjects
}

// partClients implements partapi.Clients.
type partClients struct{ b *Broker }

func (p partClients) CheckInbox(subject string) error { return p.b.virtual.CheckInbox(subject) }

func (p partClients) Send(inbox string, header, body []byte) {
	if sender, err := p.b.Sender(); err == nil {
		sender.Send(inbox, "", "", header, body)
	}
}

// partAnnotations implements partapi.Annotations.
type partAnnotations struct{ b *Broker }

func (p partAnnotations) Consumers(id geo.CommitLog) int { return p.b.consumers.Count(id.Stream()) }

func (p partAnnotations) Metadata(id geo.CommitLog) map[string]string {
	return p.b.infos.Metadata(id.Stream())
}
