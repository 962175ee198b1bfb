package checkpoint

// host describes where a data directory is stored. An empty field is unknown.
type host struct {
	// boot identifies the machine's current boot.
	boot string
	// mount identifies, within one boot, the instance of the file system. Its page cache is discarded when it is unmounted.
	mount string
	// volume identifies the storage device, wherever it is attached. A volume that was created from a snapshot has another ID.
	volume string
}
