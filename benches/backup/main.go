// Backs a database up and recovers it in three ways, and prints what each costs: with etcd-warden, with etcdctl, and by sending
// the changes since a snapshot to a new etcd, as etcd-backup-restore does. docs/performance.md#backups has the command.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	// Addresses of the loopback network that nothing else uses.
	first  = "127.77.1.1"
	second = "127.77.1.2"
	// Sizes of values in bytes.
	large = 4096
	small = 512
)

var (
	megabytes = flag.Int("megabytes", 1000, "size of the database")
	changes   = flag.Int("changes", 1_000_000, "changes after the full snapshot")
	writers   = flag.Int("writers", 32, "clients that write at the same time")
	scaling   = flag.Bool("scaling", false, "measure how the cost grows instead")
	salvage   = flag.Bool("salvage", false, "measure the replay of a dead member's WAL instead")
	files     = flag.Bool("files", false, "measure the reading of snapshot files instead")
	others    = flag.Bool("others", true, "also recover as etcd-backup-restore does, which takes longest")
	valueSize = flag.Int("value", large, "size of the database's values in bytes")
	directory string
)

// What a program has used, together with those that it has started.
type cost struct {
	time   time.Duration
	cpu    time.Duration
	memory int64
}

func (c cost) String() string {
	return fmt.Sprintf("%6.1f s %8.1f s %8d MB", c.time.Seconds(), c.cpu.Seconds(), c.memory>>20)
}

func main() {
	log.SetFlags(0)
	flag.Parse()
	// Programs that it has started end with this thread.
	runtime.LockOSThread()
	var err error
	directory, err = os.MkdirTemp("", "backup-")
	check(err)
	defer os.RemoveAll(directory)
	if *files {
		measureFiles()
		return
	}
	if *salvage {
		measureSalvage()
		return
	}
	if *scaling {
		measureScaling()
		return
	}

	etcd, client := startEtcd("data", first)
	keys := *megabytes * 1_000_000 / *valueSize
	write(client, keys, func(number int) (string, string) { return key(number), value(number, *valueSize) })
	alone := write(client, *changes/10, func(number int) (string, string) { return key(number % keys), value(number, small) })

	saved := run("etcdctl", "--endpoints", first+":2379", "snapshot", "save", path("saved.db"))
	backup, whole := startBackup()
	meanwhile := write(client, *changes, func(number int) (string, string) { return change(number, keys) })
	check(backup.Process.Signal(syscall.SIGTERM))
	shipped := wait(backup, time.Now())
	revision := revisionOf(client)
	stop(etcd, client)

	recovered := runAndExpect(fmt.Sprintf("Recovered revision %d.", revision),
		"etcd-warden", "backup", "restore", path("store"), path("recovered"), "--keep-revisions")
	// Only the second half of the changes is compared, so that both moments need a replay.
	half := fmt.Sprintf("revision:%d", revision-int64(*changes/2))
	check(os.RemoveAll(path("recovered")))
	compared, own := runAndWatch(fmt.Sprintf("0 deleted, %d changed and 0 created", min(keys, *changes/2)),
		"etcd-warden", "backup", "diff", path("store"), "--from", half, "--scratch-dir", directory)

	fmt.Printf("%d MB, then %d changes from %d clients\n\n%-54s%8s %10s %11s\n", *megabytes, *changes, *writers, "", "time", "CPU", "memory")
	row := func(name string, cost cost) { fmt.Printf("%-52s%s\n", name, cost) }
	row("back up: etcdctl snapshot save", saved)
	row("back up: etcd-warden, full snapshot", whole)
	row("back up: etcd-warden, the rest after the last change", shipped)
	row("recover: etcd-warden, full snapshot and changes", recovered)
	row("diff: etcd-warden, the second half of the changes", compared)
	if *others {
		row("recover: changes sent to a new etcd", replay(keys))
	}
	fmt.Printf("\nmemory of diff without its etcd: %d MB for %d keys\n", own>>20, keys)
	fmt.Printf("\nwrites without a backup   %s\nwrites during the backup  %s\n", alone, meanwhile)
}

func path(name string) string { return filepath.Join(directory, name) }

func key(number int) string { return fmt.Sprintf("/registry/things/%08d", number) }

// The values can't be compressed much, as those of Secrets can't.
func value(seed, size int) string {
	random := rand.New(rand.NewPCG(uint64(seed), uint64(size)))
	bytes := make([]byte, size)
	for at := range bytes {
		bytes[at] = byte(32 + random.IntN(95))
	}
	return string(bytes)
}

// The same number is always the same change.
func change(number, keys int) (string, string) {
	return key(number * 7919 % keys), value(number, small)
}

func startEtcd(data, address string, flags ...string) (*exec.Cmd, *clientv3.Client) {
	url := "http://" + address + ":2379"
	peer := "http://" + address + ":2380"
	etcd := exec.Command("etcd", append([]string{"--data-dir", path(data), "--quota-backend-bytes", "8589934592",
		"--listen-client-urls", url, "--advertise-client-urls", url, "--listen-peer-urls", peer,
		"--initial-advertise-peer-urls", peer, "--initial-cluster", "default=" + peer, "--log-level", "panic"}, flags...)...)
	etcd.Stderr = os.Stderr
	start(etcd)
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{url}, DialTimeout: time.Minute})
	check(err)
	revisionOf(client)
	return etcd, client
}

func start(command *exec.Cmd) {
	command.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	check(command.Start())
}

func stop(etcd *exec.Cmd, client *clientv3.Client) cost {
	check(client.Close())
	check(etcd.Process.Signal(syscall.SIGTERM))
	return wait(etcd, time.Now())
}

// Waits until etcd answers.
func revisionOf(client *clientv3.Client) int64 {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for {
		answer, err := client.Get(ctx, "x")
		if err == nil {
			return answer.Header.Revision
		}
		check(ctx.Err())
		time.Sleep(100 * time.Millisecond)
	}
}

// Writes from many clients. Returns how quickly.
func write(client *clientv3.Client, count int, pair func(int) (string, string)) string {
	var next atomic.Int64
	latencies := make([][]time.Duration, *writers)
	began := time.Now()
	var all sync.WaitGroup
	for writer := range *writers {
		all.Go(func() {
			for {
				number := int(next.Add(1)) - 1
				if number >= count {
					return
				}
				key, value := pair(number)
				sent := time.Now()
				_, err := client.Put(context.Background(), key, value)
				check(err)
				latencies[writer] = append(latencies[writer], time.Since(sent))
			}
		})
	}
	all.Wait()
	took := time.Since(began)
	sorted := slices.Concat(latencies...)
	slices.Sort(sorted)
	return fmt.Sprintf("%6.0f/s, median %5.1f ms, 99th percentile %5.1f ms", float64(count)/took.Seconds(),
		sorted[count/2].Seconds()*1000, sorted[count*99/100].Seconds()*1000)
}

// Starts the backup. Returns what its first full snapshot has cost.
func startBackup() (*exec.Cmd, cost) {
	check(os.Mkdir(path("store"), 0o755))
	backup := exec.Command("etcd-warden", "backup", "run", path("store"), "--data-dir", path("data"), "--endpoint", "http://"+first+":2379")
	began := time.Now()
	start(backup)
	for {
		found, err := filepath.Glob(path("store/*/*/full/*.json"))
		check(err)
		if len(found) > 0 {
			break
		}
		time.Sleep(20 * time.Millisecond)
	}
	return backup, cost{time: time.Since(began), cpu: cpuOf(backup.Process.Pid), memory: memoryOf(backup.Process.Pid)}
}

// Restores the snapshot of etcdctl, and sends the changes one after the other.
func replay(keys int) cost {
	restored := run("etcdutl", "snapshot", "restore", path("saved.db"), "--data-dir", path("replayed"),
		"--initial-cluster", "default=http://"+second+":2380", "--initial-advertise-peer-urls", "http://"+second+":2380")
	began := time.Now()
	etcd, client := startEtcd("replayed", second, "--unsafe-no-fsync")
	for number := range *changes {
		key, value := change(number, keys)
		_, err := client.Txn(context.Background()).Then(clientv3.OpPut(key, value)).Commit()
		check(err)
	}
	took := time.Since(began)
	replayed := stop(etcd, client)
	return cost{time: restored.time + took, cpu: restored.cpu + replayed.cpu, memory: max(restored.memory, replayed.memory)}
}

func run(name string, arguments ...string) cost { return runAndExpect("", name, arguments...) }

func runAndExpect(text, name string, arguments ...string) cost {
	used, _ := runAndWatch(text, name, arguments...)
	return used
}

// Also returns the peak memory of the program alone.
func runAndWatch(text, name string, arguments ...string) (cost, int64) {
	command, began := exec.Command(name, arguments...), time.Now()
	var said strings.Builder
	command.Stdout, command.Stderr = &said, &said
	check(command.Start())
	ended := make(chan error)
	go func() { ended <- command.Wait() }()
	var own int64
	for {
		select {
		case err := <-ended:
			must(err, said.String())
			if !strings.Contains(said.String(), text) {
				fail(fmt.Sprintf("%q is missing in: %s", text, said.String()))
			}
			return costOf(command, began), own
		case <-time.After(10 * time.Millisecond):
			own = max(own, memoryOf(command.Process.Pid))
		}
	}
}

func wait(command *exec.Cmd, began time.Time) cost {
	err := command.Wait()
	if _, isExit := err.(*exec.ExitError); !isExit {
		check(err)
	}
	return costOf(command, began)
}

func costOf(command *exec.Cmd, began time.Time) cost {
	usage := command.ProcessState.SysUsage().(*syscall.Rusage)
	cpu := command.ProcessState.SystemTime() + command.ProcessState.UserTime()
	return cost{time: time.Since(began), cpu: cpu, memory: usage.Maxrss << 10}
}

func cpuOf(process int) time.Duration {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", process))
	check(err)
	_, rest, _ := strings.Cut(string(text), ") ")
	fields := strings.Fields(rest)
	var user, system int64
	_, err = fmt.Sscan(fields[11]+" "+fields[12], &user, &system)
	check(err)
	return time.Duration(user+system) * 10 * time.Millisecond
}

// Returns 0 for a process that has exited.
func memoryOf(process int) int64 {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", process))
	_, rest, found := strings.Cut(string(text), "VmHWM:")
	if !found {
		return 0
	}
	var kilobytes int64
	_, err := fmt.Sscan(rest, &kilobytes)
	check(err)
	return kilobytes << 10
}

func fail(why string) {
	os.RemoveAll(directory)
	log.Fatal(why)
}

func check(err error) { must(err, "") }

func must(err error, said string) {
	if err != nil {
		fail(fmt.Sprintf("%v %s", err, said))
	}
}
