// enforce-policies KUBECONFIG NODE SERVICE_RANGES runs kube-router's NetworkPolicy
// controller, and none of its other parts, for one node of the test cluster.
package main

import (
	"os"
	"strings"
	"sync"

	"github.com/cloudnativelabs/kube-router/v2/pkg/controllers/netpol"
	"github.com/cloudnativelabs/kube-router/v2/pkg/healthcheck"
	"github.com/cloudnativelabs/kube-router/v2/pkg/options"
	"github.com/cloudnativelabs/kube-router/v2/pkg/utils"
	core "k8s.io/api/core/v1"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// ipv6Sets keeps the IPv6 sets in the IPv4 handler. kube-router's own IPv6
// handler gives them a prefix that its rules lack, so that no rule loads.
type ipv6Sets struct{ utils.IPSetHandler }

func (sets ipv6Sets) RefreshSet(name string, entries [][]string, kind string) {
	isNew := sets.Get(name) == nil
	sets.IPSetHandler.RefreshSet(name, entries, kind)
	if set := sets.Get(name); isNew {
		set.Options = append(set.Options, "family", "inet6")
	}
}

// Restore is left to the IPv4 handler, which writes all sets.
func (ipv6Sets) Restore() error { return nil }

func main() {
	client := must(kubernetes.NewForConfig(must(clientcmd.BuildConfigFromFlags("", os.Args[1]))))
	config := options.NewKubeRouterConfig()
	config.HostnameOverride, config.ClusterIPCIDRs = os.Args[2], strings.Split(os.Args[3], ",")
	config.EnableIPv4, config.EnableIPv6, config.NodePortRange = true, true, "30000-32767"

	factory := informers.NewSharedInformerFactory(client, 0)
	pods := factory.Core().V1().Pods().Informer()
	namespaces := factory.Core().V1().Namespaces().Informer()
	policies := factory.Networking().V1().NetworkPolicies().Informer()
	never := make(chan struct{})
	factory.Start(never)
	factory.WaitForCacheSync(never)

	tables, sets, err := netpol.NewIPTablesHandlers(config)
	if err != nil {
		panic(err)
	}
	sets[core.IPv6Protocol] = ipv6Sets{sets[core.IPv4Protocol]}
	controller := must(netpol.NewNetworkPolicyController(client, config, pods, policies, namespaces, &sync.Mutex{}, tables, sets))
	must(pods.AddEventHandler(controller.PodEventHandler))
	must(namespaces.AddEventHandler(controller.NamespaceEventHandler))
	must(policies.AddEventHandler(controller.NetworkPolicyEventHandler))

	// The controller blocks until each heartbeat is read.
	heartbeats := make(chan *healthcheck.ControllerHeartbeat)
	var running sync.WaitGroup
	running.Add(1)
	go controller.Run(heartbeats, never, &running)
	for range heartbeats {
	}
}
