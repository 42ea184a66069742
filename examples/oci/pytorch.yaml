# Three ranks add up their tensors. The pytorch plugin sets MASTER_ADDR, MASTER_PORT, RANK and WORLD_SIZE.
apiVersion: batch.volcano.sh/v1alpha1
kind: Job
metadata:
  name: all-reduce
spec:
  schedulerName: volcano
  plugins:
    pytorch: []
  tasks:
  - name: master
    replicas: 1
    template: &rank
      spec:
        restartPolicy: Never
        containers:
        - name: pytorch
          image: pytorch/pytorch
          command:
          - python3
          - -c
          - |
            import torch
            import torch.distributed as dist
            dist.init_process_group("gloo")
            tensor = torch.tensor([dist.get_rank() + 1])
            dist.all_reduce(tensor)
            print(f"rank {dist.get_rank()} of {dist.get_world_size()}: sum {tensor.item()}")
            dist.barrier()
            dist.destroy_process_group()
  - name: worker
    replicas: 2
    template: *rank
