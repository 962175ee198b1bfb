package geo

// SubjectMemory is the memory in bytes that a broker needs for each key of a bucket.
// Measured with nats-server alone: 1,041 MiB for 10 million subjects.
const SubjectMemory = 100
