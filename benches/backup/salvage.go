// How the cost of `backup salvage` grows with the WAL that it replays.
package main

import (
	"fmt"
	"os"
)

func measureSalvage() {
	tenth, memoryOfTenth := salvageOf(*changes / 10)
	whole, memory := salvageOf(*changes)
	ratio("salvage, CPU with ten times the WAL", whole.cpu.Seconds(), tenth.cpu.Seconds(), "s")
	ratio("salvage, own memory with ten times the WAL", float64(memory>>20), float64(memoryOfTenth>>20), "MB")
}

// Salvages a member that has lost its database after so many writes. Also returns the memory without etcd's.
func salvageOf(writes int) (cost, int64) {
	check(os.RemoveAll(path("data")))
	etcd, client := startEtcd("data", first, "--unsafe-no-fsync", "--max-wals=0")
	write(client, writes, func(number int) (string, string) { return key(number % 10_000), value(number, 2000) })
	saved := fmt.Sprintf("Saved revision %d.", revisionOf(client))
	stop(etcd, client)
	check(os.Remove(path("data/member/snap/db")))
	return runAndWatch(saved, "etcd-warden", "backup", "salvage", path("data"), path(fmt.Sprintf("%d.db", writes)))
}
