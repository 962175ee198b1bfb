package broker

// UsesEngine reports that logs are stored by package logstore.
const UsesEngine = true
