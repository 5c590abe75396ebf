# A Ringhold fleet on Amazon ECS with Fargate. deploy/README.md#amazon-ecs explains how to deploy it.
AWSTemplateFormatVersion: '2010-09-09'
Description: A fleet of Ringhold, the distributed in-memory cache, on Fargate

Parameters:
  Image:
    Type: String
    Description: The image for linux/amd64 in Amazon ECR, with its tag
  Vpc:
    Type: AWS::EC2::VPC::Id
    Description: A VPC that has enableDnsSupport and enableDnsHostnames turned on
  Subnets:
    Type: List<AWS::EC2::Subnet::Id>
    Description: Private subnets that reach ECR, Secrets Manager and CloudWatch Logs
  ClientSecurityGroup:
    Type: AWS::EC2::SecurityGroup::Id
    Description: The security group of the applications that may connect
  Nodes:
    Type: Number
    Default: 3
    MinValue: 2
    Description: The number of tasks. Lower it by only one at a time
  Cpu:
    Type: Number
    Default: 512
    Description: The CPU units of each task, of which 1024 are one vCPU
  Memory:
    Type: Number
    Default: 1024
    MinValue: 512
    Description: The memory of each task in MiB. Fargate allows only certain sizes for each value of Cpu

Resources:
  # The credentials have no punctuation, so that they fit into a list of secrets, a header and a Redis URL.
  FleetSecret:
    Type: AWS::SecretsManager::Secret
    Properties:
      Description: The shared secret with which Ringhold's nodes authenticate each other
      GenerateSecretString: { PasswordLength: 48, ExcludePunctuation: true }
  AppToken:
    Type: AWS::SecretsManager::Secret
    Properties:
      Description: Ringhold's access token for applications, with the permission write
      GenerateSecretString: { PasswordLength: 48, ExcludePunctuation: true }
  OperatorToken:
    Type: AWS::SecretsManager::Secret
    Properties:
      Description: Ringhold's access token for operators, with the permission admin
      GenerateSecretString: { PasswordLength: 48, ExcludePunctuation: true }

  # Nodes accept names below .internal in the Host header without RINGHOLD_ALLOWED_HOSTS.
  Namespace:
    Type: AWS::ServiceDiscovery::PrivateDnsNamespace
    Properties:
      Name: !Sub ${AWS::StackName}.internal
      Vpc: !Ref Vpc
      Properties:
        DnsProperties:
          # This limits how long resolvers remember that the name had no address before the first task started.
          SOA: { TTL: 10 }
  Discovery:
    Type: AWS::ServiceDiscovery::Service
    Properties:
      Name: cache
      NamespaceId: !GetAtt Namespace.Id
      DnsConfig:
        RoutingPolicy: MULTIVALUE
        DnsRecords: [{ Type: A, TTL: 10 }]
      HealthCheckCustomConfig: { FailureThreshold: 1 }

  SecurityGroup:
    Type: AWS::EC2::SecurityGroup
    Properties:
      GroupDescription: Ringhold nodes
      VpcId: !Ref Vpc
      SecurityGroupIngress:
        - Description: SDK and HTTP clients
          IpProtocol: tcp
          FromPort: 7001
          ToPort: 7001
          SourceSecurityGroupId: !Ref ClientSecurityGroup
        - Description: Redis clients
          IpProtocol: tcp
          FromPort: 7201
          ToPort: 7201
          SourceSecurityGroupId: !Ref ClientSecurityGroup
  PeerIngress:
    Type: AWS::EC2::SecurityGroupIngress
    Properties:
      Description: Other nodes
      GroupId: !GetAtt SecurityGroup.GroupId
      IpProtocol: tcp
      FromPort: 7101
      ToPort: 7101
      SourceSecurityGroupId: !GetAtt SecurityGroup.GroupId

  Logs:
    Type: AWS::Logs::LogGroup
    Properties:
      RetentionInDays: 30
  ExecutionRole:
    Type: AWS::IAM::Role
    Properties:
      AssumeRolePolicyDocument:
        Version: '2012-10-17'
        Statement:
          - Effect: Allow
            Principal: { Service: ecs-tasks.amazonaws.com }
            Action: sts:AssumeRole
      ManagedPolicyArns:
        - !Sub arn:${AWS::Partition}:iam::aws:policy/service-role/AmazonECSTaskExecutionRolePolicy
      Policies:
        - PolicyName: read-credentials
          PolicyDocument:
            Version: '2012-10-17'
            Statement:
              - Effect: Allow
                Action: secretsmanager:GetSecretValue
                Resource: [!Ref FleetSecret, !Ref AppToken, !Ref OperatorToken]

  TaskDefinition:
    Type: AWS::ECS::TaskDefinition
    Properties:
      RequiresCompatibilities: [FARGATE]
      RuntimePlatform: { OperatingSystemFamily: LINUX, CpuArchitecture: X86_64 }
      NetworkMode: awsvpc
      Cpu: !Ref Cpu
      Memory: !Ref Memory
      ExecutionRoleArn: !GetAtt ExecutionRole.Arn
      ContainerDefinitions:
        - Name: node
          Image: !Ref Image
          # RINGHOLD_MEMORY=auto needs this limit, because a container cannot see that of its task.
          Memory: !Ref Memory
          Environment:
            - { Name: RINGHOLD_MEMORY, Value: auto }
            - { Name: RINGHOLD_RESP_PORT, Value: '7201' }
            - Name: RINGHOLD_SEEDS
              Value: !Sub cache.${AWS::StackName}.internal:7101
            # This outlasts the health check, so ECS replaces a task that reaches no peer before it starts alone.
            - { Name: RINGHOLD_JOIN_TIMEOUT_MS, Value: '600000' }
          Secrets:
            - { Name: RINGHOLD_SECRET, ValueFrom: !Ref FleetSecret }
            - { Name: APP_TOKEN, ValueFrom: !Ref AppToken }
            - { Name: OPERATOR_TOKEN, ValueFrom: !Ref OperatorToken }
          # ECS passes secrets as variables, but a node reads the hashes of its access tokens from a file.
          # With `exec`, the node itself receives SIGTERM.
          Command:
            - sh
            - -ec
            - |
              : "${APP_TOKEN:?}" "${OPERATOR_TOKEN:?}"
              hash_of() { printf %s "$1" | sha256sum | cut -d ' ' -f 1; }
              RINGHOLD_TOKENS=$(mktemp)
              echo "app sha256:$(hash_of "$APP_TOKEN") write" >> "$RINGHOLD_TOKENS"
              echo "operator sha256:$(hash_of "$OPERATOR_TOKEN") admin" >> "$RINGHOLD_TOKENS"
              export RINGHOLD_TOKENS
              unset APP_TOKEN OPERATOR_TOKEN
              exec node services/cache-node/dist/main.js
          PortMappings: [{ ContainerPort: 7001 }, { ContainerPort: 7101 }, { ContainerPort: 7201 }]
          # ECS ignores the image's HEALTHCHECK, and the image has no curl.
          HealthCheck:
            Command:
              - CMD
              - bash
              - -c
              - |
                exec 3<>/dev/tcp/127.0.0.1/7101 &&
                  printf 'GET /readyz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n' >&3 &&
                  read -r status <&3 && [[ $status == *' 200 '* ]]
            StartPeriod: 300
            Interval: 5
            Timeout: 5
            Retries: 10
          # This is the longest time that Fargate allows for the handover.
          StopTimeout: 120
          Ulimits: [{ Name: nofile, SoftLimit: 65535, HardLimit: 65535 }]
          LogConfiguration:
            LogDriver: awslogs
            Options:
              awslogs-group: !Ref Logs
              awslogs-region: !Ref AWS::Region
              awslogs-stream-prefix: ringhold

  Cluster:
    Type: AWS::ECS::Cluster
  Service:
    Type: AWS::ECS::Service
    DependsOn: PeerIngress
    Properties:
      Cluster: !Ref Cluster
      TaskDefinition: !Ref TaskDefinition
      LaunchType: FARGATE
      DesiredCount: !Ref Nodes
      # An old task stops only when a new one is ready. With up to three tasks, one is replaced at a time.
      DeploymentConfiguration:
        MinimumHealthyPercent: 100
        MaximumPercent: 150
        DeploymentCircuitBreaker: { Enable: true, Rollback: true }
      NetworkConfiguration:
        AwsvpcConfiguration:
          AssignPublicIp: DISABLED
          Subnets: !Ref Subnets
          SecurityGroups: [!GetAtt SecurityGroup.GroupId]
      ServiceRegistries: [{ RegistryArn: !GetAtt Discovery.Arn }]

Outputs:
  Url:
    Description: The value of RINGHOLD_NODES for applications and the CLI
    Value: !Sub http://cache.${AWS::StackName}.internal:7001
  AppTokenArn:
    Description: The secret that holds RINGHOLD_TOKEN for applications
    Value: !Ref AppToken
  OperatorTokenArn:
    Description: The secret that holds RINGHOLD_TOKEN for the CLI
    Value: !Ref OperatorToken
  LogGroup:
    Description: The log group of the nodes
    Value: !Ref Logs
