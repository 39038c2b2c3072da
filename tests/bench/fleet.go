// The clients of `cargo xtask bench fleet`, on etcd's own Go client.
//
//	fleet ENDPOINTS CLIENTS
//
// It prints "ready" once every client holds its watches and leases, and then writes until its
// standard input closes. The last line is the result, as JSON.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.uber.org/zap"
)

const (
	watchesPerClient = 100
	leasesPerClient  = 20
	leaseSeconds     = 30
	// Each watch covers the prefix of one service, which has a single key.
	services = 2_000
	// The history that a quiet watch resumes across.
	transactions       = 2_000
	putsPerTransaction = 100
	writeInterval      = 10 * time.Millisecond
	// One write in this many changes a service.
	writesPerChange = 10
	catchUpTimeout  = 2 * time.Minute
)

// The progress of one watch. The versions of its key count up from 1.
type watch struct {
	service   int
	version   atomic.Int64
	cancelled atomic.Bool
}

var missed, repeated atomic.Int64

func main() {
	endpoints := strings.Split(os.Args[1], ",")
	clients, err := strconv.Atoi(os.Args[2])
	check(err)
	writer := connect(endpoints)
	watches := make([]watch, clients*watchesPerClient)
	inParallel(clients, func(number int) {
		client := connect(endpoints)
		for i := number * watchesPerClient; i < (number+1)*watchesPerClient; i++ {
			watches[i].service = i % services
			changes := client.Watch(context.Background(), prefix(i%services), clientv3.WithPrefix())
			go watches[i].follow(changes)
		}
		for i := 0; i < leasesPerClient; i++ {
			register(client, fmt.Sprintf("instances/%d/%d", number, i))
		}
	})
	inParallel(transactions, func(number int) {
		puts := make([]clientv3.Op, putsPerTransaction)
		for i := range puts {
			puts[i] = clientv3.OpPut(fmt.Sprintf("jobs/%d/%d", number%100, i), "done")
		}
		do(writer, clientv3.OpTxn(nil, puts, nil))
	})

	firstTerm := term(writer)
	fmt.Println("ready")
	pause := writeUntilInputEnds(writer)
	inParallel(services, func(service int) { change(writer, service) })
	cancelled := awaitLastEvents(writer, watches)
	alive := do(writer, clientv3.OpGet("instances/", clientv3.WithPrefix(), clientv3.WithCountOnly()))
	check(json.NewEncoder(os.Stdout).Encode(map[string]int64{
		"cancelled":   cancelled,
		"missed":      missed.Load(),
		"repeated":    repeated.Load(),
		"leases_lost": int64(clients*leasesPerClient) - alive.Get().Count,
		"new_terms":   int64(term(writer) - firstTerm),
		"pause_ms":    pause.Milliseconds(),
	}))
}

func (w *watch) follow(changes clientv3.WatchChan) {
	for response := range changes {
		for _, event := range response.Events {
			if gap := event.Kv.Version - w.version.Load(); gap < 1 {
				repeated.Add(1)
			} else {
				missed.Add(gap - 1)
				w.version.Add(gap)
			}
		}
	}
	w.cancelled.Store(true)
}

// Puts a key with a new lease, and keeps the lease alive.
func register(client *clientv3.Client, key string) {
	lease := retry(func(ctx context.Context) (*clientv3.LeaseGrantResponse, error) {
		return client.Grant(ctx, leaseSeconds)
	})
	renewals, err := client.KeepAlive(context.Background(), lease.ID)
	check(err)
	go func() {
		for range renewals {
		}
	}()
	do(client, clientv3.OpPut(key, "up", clientv3.WithLease(lease.ID)))
}

// Returns the longest time that a write took, including its retries.
func writeUntilInputEnds(writer *clientv3.Client) (longest time.Duration) {
	var hasEnded atomic.Bool
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		hasEnded.Store(true)
	}()
	for count := 0; !hasEnded.Load(); count++ {
		start := time.Now()
		if count%writesPerChange == 0 {
			change(writer, count/writesPerChange%services)
		} else {
			do(writer, clientv3.OpPut("jobs/steady", "done"))
		}
		if took := time.Since(start); took > longest {
			longest = took
		}
		time.Sleep(writeInterval)
	}
	return longest
}

// Counts the events that do not arrive in time as missed. Returns the number of cancelled watches.
func awaitLastEvents(client *clientv3.Client, watches []watch) (cancelled int64) {
	versions := map[string]int64{}
	for _, key := range do(client, clientv3.OpGet("services/", clientv3.WithPrefix())).Get().Kvs {
		versions[string(key.Key)] = key.Version
	}
	deadline := time.Now().Add(catchUpTimeout)
	for i := range watches {
		w := &watches[i]
		last := versions[serviceKey(w.service)]
		for w.version.Load() < last && !w.cancelled.Load() && time.Now().Before(deadline) {
			time.Sleep(writeInterval)
		}
		if w.cancelled.Load() {
			cancelled++
		} else {
			missed.Add(last - w.version.Load())
		}
	}
	return cancelled
}

func prefix(service int) string { return fmt.Sprintf("services/%d/", service) }

func serviceKey(service int) string { return prefix(service) + "address" }

func change(client *clientv3.Client, service int) {
	do(client, clientv3.OpPut(serviceKey(service), "new"))
}

func term(client *clientv3.Client) uint64 {
	return do(client, clientv3.OpPut("jobs/steady", "done")).Put().Header.RaftTerm
}

func connect(endpoints []string) *clientv3.Client {
	// Every restart would log a thousand warnings.
	quiet := zap.NewProductionConfig()
	quiet.Level.SetLevel(zap.ErrorLevel)
	client, err := clientv3.New(clientv3.Config{Endpoints: endpoints, LogConfig: &quiet})
	check(err)
	return client
}

func do(client *clientv3.Client, operation clientv3.Op) clientv3.OpResponse {
	return retry(func(ctx context.Context) (clientv3.OpResponse, error) {
		return client.Do(ctx, operation)
	})
}

// Repeats a request for up to two minutes, as an application would.
func retry[T any](request func(context.Context) (T, error)) T {
	for deadline := time.Now().Add(catchUpTimeout); ; time.Sleep(writeInterval) {
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		response, err := request(ctx)
		cancel()
		if err == nil || time.Now().After(deadline) {
			check(err)
			return response
		}
	}
}

// Calls `work` with each number below `count`, eight at a time.
func inParallel(count int, work func(int)) {
	const workers = 8
	var running sync.WaitGroup
	running.Add(workers)
	for first := 0; first < workers; first++ {
		go func(number int) {
			defer running.Done()
			for ; number < count; number += workers {
				work(number)
			}
		}(first)
	}
	running.Wait()
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
