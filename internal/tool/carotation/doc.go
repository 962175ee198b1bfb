// Package carotation replaces the CA of a running deployment in three steps, for geomq cert --replace-ca.
//
// A node that presents a certificate of a CA that another node does not trust is cut off. So [StepTrust] first adds the
// new CA to the CA files, [StepIssue] then replaces the certificates, and [StepFinish] removes the old CA. The operator
// copies the files to their machines after each step.
//
// Package certs writes the files. This package refuses a step until the files of the previous one are complete, and all
// nodes and gateways report that they have loaded them. An interrupted step can be repeated.
//
// [StepIssue] deletes the key of the old CA, and [StepTrust] after [StepFinish] starts another replacement.
//
// A gateway is checked only if it has the option join, and only for its files tls.backend_ca and tls.backend_cert.
// Applications are not checked. nats.go loads the files of nats.RootCAs and nats.ClientCert at each reconnect.
package carotation
