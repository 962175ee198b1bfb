// Package members keeps the members of consumer groups waiting whose turn it isn't.
//
//	waiting := members.New(cfg)
//	waiting.Lead(app)        // requests for entries come here
//	waiting.Serve(conn, f)   // and are answered
//	waiting.Admit(members.Consumer{Stream: "ORDERS@us-east", Name: "billing"})
//
// Members of a group ask its consumer for entries, and the request waits in the
// consumer until there are some. A consumer that is to be given a position must have
// nobody waiting: its first entries are for us. So where a group takes turns, all
// requests for entries are mapped to a subject of the agent's, who keeps those whose
// turn it isn't, answers them as the server does, and hands the others on.
//
// That is for a server that stands alone. In a cluster, older versions lead requests to the agents of all
// brokers, and each hands them on, so that a member would get several times what it asked for: there,
// members wait at paused consumers.
//
// What is lost with a connection or a broker is asked for again by the members, as after any loss.
package members
