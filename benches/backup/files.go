// How quickly a snapshot file is read, compared with etcdutl.
package main

import (
	"fmt"
	"os"
	"time"
)

func measureFiles() {
	const size = 2000
	// Two such values just exceed a page, so each takes a whole one.
	keys := *megabytes * 1_000_000 / 4096
	whole, tenth, light := snapshotOf(keys, size), snapshotOf(keys/10, size), snapshotOf(keys, size/100)
	status := func() time.Duration { return run("etcdutl", "snapshot", "status", whole).time }
	commands := []struct {
		name string
		run  func(file string) cost
	}{
		{"top", func(file string) cost { return runAndExpect("/registry/", "etcd-warden", "top", file) }},
		{"get of one key", func(file string) cost { return runAndExpect("1 key at", "etcd-warden", "backup", "get", file, key(0)) }},
		{"get --raw", func(file string) cost { return run("etcd-warden", "backup", "get", file, key(0), "--raw") }},
	}
	for _, command := range commands {
		on := func(file string) func() time.Duration {
			return func() time.Duration { return command.run(file).time }
		}
		own, other := compare(on(whole), status)
		ratio(command.name+" ÷ etcdutl snapshot status", own, other, "s")
		own, other = compare(on(whole), on(tenth))
		ratio(command.name+", ten times the keys", own, other, "s")
		ratio(command.name+", memory with 100 times the values", float64(command.run(whole).memory>>20), float64(command.run(light).memory>>20), "MB")
	}
}

// Returns the path of a snapshot with so many values of one size.
func snapshotOf(keys, size int) string {
	check(os.RemoveAll(path("data")))
	etcd, client := startEtcd("data", first, "--unsafe-no-fsync")
	defer stop(etcd, client)
	write(client, keys, func(number int) (string, string) { return key(number), value(number, size) })
	file := path(fmt.Sprintf("%d-%d.db", keys, size))
	run("etcdctl", "--endpoints", first+":2379", "snapshot", "save", file)
	info, err := os.Stat(file)
	check(err)
	fmt.Printf("%d values of %d bytes: %d MB\n", keys, size, info.Size()/1_000_000)
	return file
}
